/**
 * Computes the request rate and headroom of each service, given a request rate at every entry
 * point.
 *
 * The graph says which calls one request causes, so the rate at the entry points determines the
 * rate everywhere. Little's law then gives the number of calls in flight. The headroom shows
 * whether retries alone could keep a service overloaded.
 *
 * Invariants:
 *   retries-only-add-load: worstPerSecond ≥ ratePerSecond, because retries only add load.
 *   cycles-have-unbounded-load: Downstream of a cycle, both are unbounded.
 */
import { computeLoads } from './amplification.ts'
import { at, get } from '../lookup.ts'
import type { CallGraph } from './call-graph.ts'
import { computeHeadroom } from './capacity.ts'
import type { Path } from '../path.ts'

/** The load on one service. */
export interface Demand {
  readonly service: string
  /** The requests per second if nothing fails. */
  readonly ratePerSecond: number
  /** The long-run maximum of requests per second, including retries. */
  readonly worstPerSecond: number
  /** The requests per second that the service can handle, if configured. */
  readonly capacityPerSecond: number | undefined
  /** The ratio of the capacity to `worstPerSecond`. */
  readonly headroom: number | undefined
}

/**
 * The load on each service, and the number of calls on each edge when every entry point receives
 * one request.
 */
export interface Demands {
  readonly services: readonly Demand[]
  readonly callsPerEdge: ReadonlyMap<string, number>
}

/**
 * Computes the load on each service when every entry point receives `ratePerSecond` requests per
 * second.
 */
export function computeDemands(
  callGraph: CallGraph,
  paths: readonly Path[],
  options: {
    readonly ratePerSecond: number
    readonly capacityPerSecond: Readonly<Record<string, number>>
  },
): Demands {
  const indexes = new Map(callGraph.handlers.map(({ name }, index) => [name, index]))
  const callsPerEdge = new Map<string, number>()
  const sums = new Map<string, { base: number; bounded: number }>()
  for (const { name } of paths) {
    for (const [index, { base, bounded }] of computeLoads(callGraph, get(indexes, name))) {
      const { service } = at(callGraph.handlers, index)
      const sum = sums.get(service) ?? { base: 0, bounded: 0 }
      sums.set(service, { base: sum.base + base, bounded: sum.bounded + bounded })
      for (const { edge, times } of at(callGraph.steps, index))
        callsPerEdge.set(edge.name, (callsPerEdge.get(edge.name) ?? 0) + base * times)
    }
  }
  const services = [...sums].map(([service, { base, bounded }]): Demand => {
    const worstPerSecond = bounded * options.ratePerSecond
    const capacityPerSecond = options.capacityPerSecond[service]
    return {
      service,
      ratePerSecond: base * options.ratePerSecond,
      worstPerSecond,
      capacityPerSecond,
      headroom: capacityPerSecond && computeHeadroom({ capacityPerSecond, worstPerSecond }),
    }
  })
  return { services, callsPerEdge }
}
