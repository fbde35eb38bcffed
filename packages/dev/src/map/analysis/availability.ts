/**
 * Availability of an entry point: the probability that everything its response waits for is
 * working.
 *
 * A handler works if its service and its database are up and everything that it calls works.
 * Subscribers are not counted, because an event is committed with the handler's transaction and
 * delivered later. A fallback also removes a dependency, at the cost of a response that is marked
 * as degraded.
 *
 * Invariants:
 *   fallbacks-never-lower-availability: Availability with fallbacks ≥ availability without them.
 *   availability-ignores-retries: Retries are not counted. They help with independent failures, but not with long
 *     outages. Leaving them out can only underestimate availability.
 */
import { get } from '../lookup.ts'
import type { Graph } from '../graph.ts'
import { type Component, type Reliability, computeReliability } from './reliability.ts'

/**
 * The availability assumed for a service, external service or database that has none configured.
 */
export const AVAILABILITY_DEFAULT = 0.999

/**
 * Returns the fraction of time that a service, external service or database (`db(orders)`) is up.
 */
export type Availability = (name: string) => number

/**
 * The probability that a handler can respond. `needs` lists its single points of failure, least
 * available first.
 */
export interface PathAvailability {
  readonly withFallbacks: Reliability
  readonly withoutFallbacks: Reliability
  readonly needs: readonly string[]
}

/** Returns a function that computes the availability of any handler in the graph from its name. */
export function createAvailabilityCalculator(
  graph: Graph,
  availability: Availability,
): (handler: string) => PathAvailability {
  const names = [...graph.services, ...graph.stores].map(({ name }) => name)
  const all = [...names, ...graph.handlers.map(({ name }) => name)]
  const positions = new Map(all.map((name, index) => [name, index]))
  const infrastructure: Component[] = names.map((name) => ({
    availability: availability(name),
    needs: [],
  }))
  const tolerant = [
    ...infrastructure,
    ...buildHandlerComponents(graph, positions, (hasFallback) => !hasFallback),
  ]
  const strict = [...infrastructure, ...buildHandlerComponents(graph, positions, () => true)]
  const hasAnyFallback = graph.calls.some(({ policy }) => policy.hasFallback)
  const byAvailability = (a: string, b: string): number => availability(a) - availability(b)
  return (handler) => {
    const root = get(positions, handler)
    const withFallbacks = computeReliability(tolerant, root)
    const needs = withFallbacks.required.flatMap((each) => names[each] ?? [])
    return {
      withFallbacks,
      withoutFallbacks: hasAnyFallback ? computeReliability(strict, root) : withFallbacks,
      needs: needs.toSorted(byAvailability),
    }
  }
}

/**
 * Models each handler as a component that needs its service, its database, and the callees selected
 * by `isNeeded`.
 */
function buildHandlerComponents(
  { services, handlers }: Graph,
  positions: ReadonlyMap<string, number>,
  isNeeded: (hasFallback: boolean) => boolean,
): Component[] {
  const storeOf = new Map(services.map(({ name, store }) => [name, store]))
  return handlers.map(({ service, calls }) => {
    const store = storeOf.get(service)
    const callees = calls
      .filter(({ edge }) => isNeeded(edge.policy.hasFallback))
      .map(({ edge }) => `${edge.target}.${edge.operation}`)
    const needed = [service, ...(store === undefined ? [] : [store]), ...callees]
    return { availability: 1, needs: needed.map((name) => [get(positions, name)]) }
  })
}
