/**
 * Computes the metrics of each path. A path is one entry point and all the calls that its response
 * waits for.
 *
 * The entry points are the public routes, the subscriptions, and the operations that no service in
 * the system calls. Events are not part of a path, because the response does not wait for
 * subscribers. The services that they reach are listed in `asyncDependencies`, and each
 * subscription starts its own path.
 */
import { DELIVERIES_MAX, DELIVERY_MS_MAX, DEADLINE_MS_MAX } from 'holdfast/internal'
import { heaviestWay, type Load, loadsFrom } from './analysis/amplification.ts'
import { at, get } from './at.ts'
import {
  availabilityIn,
  type Availability,
  type PathAvailability,
} from './analysis/availability.ts'
import type { Calling, Step } from './analysis/call-graph.ts'
import { depthsOf } from './analysis/depth.ts'
import type { Graph, HandlerNode } from './graph.ts'
import { type Latency, stepLatency, waitsOf, type WorkMs } from './analysis/latency.ts'
import { tailShare } from './analysis/tail-latency.ts'

/**
 * An entry point and its metrics. Each nested `path` lists the handlers from the entry point to the
 * worst case for that metric.
 */
export interface Path {
  /** The name of the entry point's handler, such as `orders.place`. */
  readonly name: string
  /** For example, `POST /orders` or `event inventory.reserved`. */
  readonly entrance: string
  readonly isEvent: boolean
  /** The longest time that the handler waits for its dependencies, excluding its own work. */
  readonly waits: Latency & { readonly path: readonly string[] }
  readonly amplification: Omit<Load, 'heaviest'> & {
    readonly path: readonly string[]
    /** The maximum number of deliveries before an event is dead-lettered. It is 1 for a request. */
    readonly deliveries: number
  }
  readonly depth: { readonly calls: number; readonly path: readonly string[] }
  /**
   * The total number of calls if nothing fails, and the fraction of requests in which at least one
   * call exceeds its p99 latency.
   */
  readonly fanOut: { readonly calls: number; readonly tailShare: number }
  readonly availability: PathAvailability
  /** The services that the path reaches only asynchronously, through events. */
  readonly behind: readonly string[]
}

/** Inputs that cannot be derived from the declarations. */
export interface Assumptions {
  readonly availability: Availability
  readonly workMs: WorkMs
}

/** Returns all paths of a graph, in the order of its handlers. */
export function pathsOf(graph: Graph, calling: Calling, assumed: Assumptions): readonly Path[] {
  const survey: Survey = {
    calling,
    assumed,
    waits: waitsOf(calling, assumed.workMs),
    depths: depthsOf(calling),
    causes: causesIn(calling),
    available: availabilityIn(graph, assumed.availability),
  }
  const places = new Map(calling.handlers.map(({ name }, place) => [name, place]))
  return waysIn(graph, calling).map((handler) => pathFrom(survey, get(places, handler.name)))
}

/** Values that are computed once and shared by all paths. */
interface Survey {
  readonly calling: Calling
  readonly assumed: Assumptions
  readonly waits: readonly Latency[]
  readonly depths: readonly number[]
  /** For each handler, the handlers that it triggers through calls and events. */
  readonly causes: readonly (readonly number[])[]
  readonly available: (handler: string) => PathAvailability
}

function waysIn(
  { services, handlers }: Graph,
  { steps, handlers: placed }: Calling,
): HandlerNode[] {
  const foreign = new Set(services.filter((each) => each.isForeign).map(({ name }) => name))
  const called = new Set(steps.flat().map(({ to }) => at(placed, to).name))
  return handlers.filter(
    ({ name, route, kind, service }) =>
      !foreign.has(service) &&
      (kind === 'subscription' || route !== undefined || !called.has(name)),
  )
}

function pathFrom(survey: Survey, root: number): Path {
  const { calling, assumed, waits, depths } = survey
  const handler = at(calling.handlers, root)
  const loads = loadsFrom(calling, root)
  const isEvent = handler.kind === 'subscription'
  const named = (way: readonly number[]): string[] =>
    way.map((place) => at(calling.handlers, place).name)
  const { enforcedMs, unenforcedMs } = at(waits, root)
  const callMs = (step: Step): number =>
    stepLatency(calling, waits, step, assumed.workMs).enforcedMs
  return {
    name: handler.name,
    entrance: entranceOf(handler),
    isEvent,
    waits: {
      // The caller or the relay stops waiting after this time.
      enforcedMs: Math.min(isEvent ? DELIVERY_MS_MAX : DEADLINE_MS_MAX, enforcedMs),
      unenforcedMs,
      path: named(descent(calling, root, callMs)),
    },
    amplification: {
      ...amplificationOf(loads, root, named),
      deliveries: isEvent ? DELIVERIES_MAX : 1,
    },
    depth: {
      calls: at(depths, root),
      path: named(descent(calling, root, ({ to }) => 1 + at(depths, to))),
    },
    fanOut: fanOutOf(loads, root),
    availability: survey.available(handler.name),
    behind: behind(survey, loads),
  }
}

function entranceOf({ name, route, hears }: HandlerNode): string {
  if (hears !== undefined) return `event ${hears}`
  return route ?? `POST /${name.replace('.', '/')}`
}

/**
 * Follows the largest call from each handler, starting at `root` and never visiting a handler
 * twice.
 */
function descent(
  { steps }: Calling,
  root: number,
  size: (step: Step) => number,
): readonly number[] {
  const way = new Set([root])
  for (const place of way) {
    const ahead = at(steps, place).filter(({ to }) => !way.has(to))
    const [greatest] = ahead.toSorted((a, b) => size(b) - size(a))
    if (greatest !== undefined) way.add(greatest.to)
  }
  return [...way]
}

/** Returns the load on the handler that receives the most requests. */
function amplificationOf(
  loads: ReadonlyMap<number, Load>,
  root: number,
  named: (way: readonly number[]) => string[],
): Omit<Path['amplification'], 'deliveries'> {
  const [worst] = [...loads].toSorted(([, a], [, b]) => b.product - a.product)
  const [target, load] = worst ?? [root, at([...loads.values()], 0)]
  const { base, product, bounded, down } = load
  return { base, product, bounded, down, path: named(heaviestWay(loads, target)) }
}

function fanOutOf(loads: ReadonlyMap<number, Load>, root: number): Path['fanOut'] {
  let calls = 0
  for (const [place, { base }] of loads) if (place !== root) calls += base
  return { calls, tailShare: tailShare(calls) }
}

/** Returns, for each handler, the indexes of its callees and of the subscribers to its events. */
function causesIn({ handlers, steps }: Calling): readonly (readonly number[])[] {
  const hearers = Map.groupBy(handlers.keys(), (place) => at(handlers, place).hears)
  return handlers.map(({ emits }, place) => [
    ...at(steps, place).map(({ to }) => to),
    ...emits.flatMap((event) => hearers.get(event) ?? []),
  ])
}

/** Returns the services that the path reaches only through events. */
function behind({ calling, causes }: Survey, loads: ReadonlyMap<number, Load>): readonly string[] {
  const serviceOf = (place: number): string => at(calling.handlers, place).service
  const caused = new Set(loads.keys())
  for (const place of caused) for (const each of at(causes, place)) caused.add(each)
  const awaited = new Set([...loads.keys()].map(serviceOf))
  return [...new Set([...caused].map(serviceOf))].filter((each) => !awaited.has(each)).toSorted()
}
