/**
 * Looks up edge declarations for the monitors.
 */
import { type EdgeOperation, edgeOperations, type System } from 'holdfast/internal'

/** Returns the operations of each edge that one service declares to another. */
export function findDeclaredEdges(
  { services }: System,
  from: string,
  to: string,
): readonly (readonly EdgeOperation[])[] {
  const uses = services.find(({ name }) => name === from)?.uses ?? []
  return uses.filter((edge) => edge['~edge'].target === to).map(edgeOperations)
}
