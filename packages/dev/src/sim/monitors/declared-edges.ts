/**
 * What services declare of their arrows, for whoever judges what travels on them.
 */
import { type EdgeOperation, edgeOperations, type System } from 'holdfast/internal'

/** The operations of each edge that one service declares to another. */
export function declaredBetween(
  { services }: System,
  from: string,
  to: string,
): readonly (readonly EdgeOperation[])[] {
  const uses = services.find(({ name }) => name === from)?.uses ?? []
  return uses.filter((edge) => edge['~edge'].target === to).map(edgeOperations)
}
