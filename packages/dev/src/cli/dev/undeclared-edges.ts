/**
 * Detects edges that a running system uses but does not declare.
 */
import {
  type UndeclaredEdge,
  findUndeclaredEdges,
  buildGraph,
  TelemetryAggregator,
} from '../../map/index.ts'
import type { System, TelemetryEvent, TelemetryListener } from 'holdfast/internal'

/** Bounds the set of tracked edges, because caller names come from the network. */
const EDGES_MAX = 10_000

/** Returns a telemetry listener that calls `report` once for each undeclared edge. */
export function watchUndeclaredEdges(
  system: System,
  report: (undeclared: UndeclaredEdge) => void,
): TelemetryListener {
  const graph = buildGraph(system)
  const known = new Set<string>()
  const isNew = (name: string): boolean => {
    if (known.has(name) || known.size >= EDGES_MAX) return false
    known.add(name)
    return true
  }
  return (event) => {
    const edge = edgeName(event)
    if (edge === undefined || !isNew(`${event.type} ${edge}`)) return
    const aggregator = new TelemetryAggregator()
    aggregator.record(event)
    for (const undeclared of findUndeclaredEdges(graph, aggregator.observation()))
      if (isNew(`undeclared ${undeclared.name}`)) report(undeclared)
  }
}

function edgeName(event: TelemetryEvent): string | undefined {
  if (event.type === 'call.completed') return event.edge
  if (event.type === 'request.completed') return `${event.caller}>${event.operation}`
  return event.type === 'event.consumed' ? `${event.edge}.${event.event}` : undefined
}
