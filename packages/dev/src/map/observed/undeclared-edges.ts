/**
 * Finds undeclared edges: calls and events that were observed but are not in the system's
 * declarations.
 *
 * There are three sources of evidence: the caller's telemetry, the callee's telemetry, and network
 * traffic between two services that have no declared edge (for example, a plain `fetch` in a
 * handler). Each edge is reported once, from the most detailed source.
 *
 * Invariants:
 *   declared-edges-are-never-reported: A declared edge is never reported, regardless of which source observed it.
 *   outside-calls-are-never-reported: A call from outside the system uses an entry point and is never reported.
 */
import type { Graph } from '../graph.ts'
import type { Observation, ObservedCalls } from './aggregate.ts'

/** An edge that was observed but not declared. */
export interface UndeclaredEdge {
  /** The edge name, such as `orders>bank.charge`, or `orders>bank` if the operation is unknown. */
  readonly name: string
  readonly kind: 'call' | 'event'
  readonly source: string
  readonly target: string
  /** `undefined` if the edge was observed only as network traffic. */
  readonly operation: string | undefined
  /** The number of observed uses. */
  readonly count: number
  readonly observed: ObservedCalls | undefined
}

/** Returns the undeclared edges in an observation, or an empty list if there is no observation. */
export function findUndeclaredEdges(
  graph: Graph,
  observation: Observation | undefined,
): readonly UndeclaredEdge[] {
  if (observation === undefined) return []
  const { calls, events, served, links } = observation
  const internal = new Set(
    graph.services.filter((each) => !each.isExternal).map(({ name }) => name),
  )
  const known = new Set(graph.services.map(({ name }) => name))
  const declared = new Set([...graph.calls, ...graph.events].map(({ name }) => name))
  const fromCallers = [...calls].flatMap(([name, observed]) =>
    parseEdge('call', name, observed.count, observed),
  )
  const fromCallees = [...served].flatMap(([name, count]) => parseEdge('call', name, count))
  const fromEvents = [...events].flatMap(([name, { count }]) => parseEdge('event', name, count))
  const named = [
    ...[
      ...new Map([...fromCallees, ...fromCallers].map((each) => [each.name, each])).values(),
    ].filter(({ name, source }) => internal.has(source) && !declared.has(name)),
    ...fromEvents.filter(
      ({ name, source, target }) =>
        (internal.has(source) || internal.has(target)) && !declared.has(name),
    ),
  ]
  const connectedPairs = new Set([...graph.calls, ...graph.events, ...named].map(pairOf))
  const fromNetwork = [...links]
    .flatMap(([name, count]) => parseEdge('call', name, count))
    .filter(
      (each) =>
        internal.has(each.source) && known.has(each.target) && !connectedPairs.has(pairOf(each)),
    )
  return [...named, ...fromNetwork]
}

function parseEdge(
  kind: UndeclaredEdge['kind'],
  name: string,
  count: number,
  observed?: ObservedCalls,
): UndeclaredEdge[] {
  const [, source, target, operation] = /^([^>]+)>([^.]+)(?:\.(.+))?$/.exec(name) ?? []
  if (source === undefined || target === undefined || source === target) return []
  return [{ name, kind, source, target, operation, count, observed }]
}

function pairOf({ source, target }: Pick<UndeclaredEdge, 'source' | 'target'>): string {
  return `${source}>${target}`
}
