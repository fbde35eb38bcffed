/**
 * Orders and describes the edges of the map.
 */
import type { Fault, Health, LiveMap, MapArrow, MapEdge } from '../../api/types.ts'
import { formatDuration, formatPercent } from '../../format.ts'

const URGENCY: Readonly<Record<Health, number>> = { failing: 3, degraded: 2, healthy: 1, idle: 0 }

/** The edges that an arrow stands for, in declaration order. */
export function edgesOf(map: LiveMap, arrow: MapArrow): readonly MapEdge[] {
  return map.edges.filter(({ id }) => arrow.edges.includes(id))
}

/** The least healthy edges come first, and among edges of equal health the busiest. */
export function byUrgency(edges: readonly MapEdge[]): readonly MapEdge[] {
  return edges.toSorted((a, b) => URGENCY[b.health] - URGENCY[a.health] || rateOf(b) - rateOf(a))
}

function rateOf({ observed }: MapEdge): number {
  return observed?.ratePerSecond ?? 0
}

/** The limits that the edges declare, short enough for the label of an arrow. */
export function describeLimits(edges: readonly MapEdge[]): string {
  if (edges[0]?.kind === 'event') return 'at least once'
  const deadlines = edges.flatMap(({ declared }) => declared.deadlineMs ?? [])
  const attempts = Math.max(1, ...edges.flatMap(({ declared }) => declared.maxAttempts ?? []))
  if (deadlines.length === 0) return 'public route'
  return `≤ ${formatDuration(Math.max(...deadlines))}, ${attempts} ${attempts > 1 ? 'attempts' : 'attempt'}`
}

/** Such as `+500 ms latency`. */
export function describeFault(fault: Fault): string {
  if (fault.kind === 'latency') return `+${formatDuration(fault.delayMs)} latency`
  if (fault.kind === 'partition') return 'partitioned'
  return `${formatPercent(fault.ratio)} of responses dropped`
}
