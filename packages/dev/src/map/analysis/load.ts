/**
 * Computes the request rate and headroom of each service, given a request rate at every entry
 * point.
 *
 * The graph says which calls one request causes, so the rate at the entry points determines the
 * rate everywhere. Little's law then gives the number of calls in flight. The headroom shows
 * whether retries alone could keep a service overloaded.
 *
 * Invariants:
 *   D1. worstPerSecond ≥ ratePerSecond, because retries only add load.
 *   D2. Downstream of a cycle, both are unbounded.
 */
import { loadsFrom } from './amplification.ts'
import { at, get } from '../at.ts'
import type { Calling } from './call-graph.ts'
import { stabilityMargin } from './capacity.ts'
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
  readonly margin: number | undefined
}

/**
 * The load on each service, and the number of calls on each edge when every entry point receives
 * one request.
 */
export interface Demands {
  readonly services: readonly Demand[]
  readonly taken: ReadonlyMap<string, number>
}

/**
 * Computes the load on each service when every entry point receives `ratePerSecond` requests per
 * second.
 */
export function demandsOf(
  calling: Calling,
  paths: readonly Path[],
  given: {
    readonly ratePerSecond: number
    readonly capacityPerSecond: Readonly<Record<string, number>>
  },
): Demands {
  const places = new Map(calling.handlers.map(({ name }, place) => [name, place]))
  const taken = new Map<string, number>()
  const sums = new Map<string, { base: number; bounded: number }>()
  for (const { name } of paths) {
    for (const [place, { base, bounded }] of loadsFrom(calling, get(places, name))) {
      const { service } = at(calling.handlers, place)
      const sum = sums.get(service) ?? { base: 0, bounded: 0 }
      sums.set(service, { base: sum.base + base, bounded: sum.bounded + bounded })
      for (const { arrow, times } of at(calling.steps, place))
        taken.set(arrow.name, (taken.get(arrow.name) ?? 0) + base * times)
    }
  }
  const services = [...sums].map(([service, { base, bounded }]): Demand => {
    const worstPerSecond = bounded * given.ratePerSecond
    const capacityPerSecond = given.capacityPerSecond[service]
    return {
      service,
      ratePerSecond: base * given.ratePerSecond,
      worstPerSecond,
      capacityPerSecond,
      margin: capacityPerSecond && stabilityMargin({ capacityPerSecond, worstPerSecond }),
    }
  })
  return { services, taken }
}
