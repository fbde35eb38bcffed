/**
 * Finds the overrides of an edge on the map.
 */
import type { System } from 'holdfast/services'
import type { Override } from 'holdfast/internal'
import type { MapEdge } from './api.ts'
import type { DeclaredEdge } from './declared-map.ts'

/** Returns the target that stands for an edge, and the overrides that restrict the edge at either end. */
export function overridesOfEdge(
  { services }: System,
  { id, kind, source, target, name }: DeclaredEdge,
  all: readonly Override[],
): Pick<MapEdge, 'overrideTarget' | 'overrides'> {
  const isService = (node: string): boolean => services.some((each) => each.name === node)
  const outgoing = kind === 'call' && isService(source) ? [id, `${source}>${target}`] : []
  const incoming =
    kind === 'event' ? [`${target}<${source}.${name}`] : [`${target}.${name}`, target]
  const targets = [...outgoing, ...(isService(target) ? incoming : [])]
  const isCaller = (caller: string): boolean =>
    caller === '' || caller === source || (kind === 'request' && /[.:]/.test(caller))
  return {
    overrideTarget: targets[0] ?? null,
    overrides: all.filter((each) => targets.includes(each.target) && isCaller(each.caller)),
  }
}
