/**
 * Computes the metrics of each path. A path is one entry point and all the calls that its response
 * waits for.
 *
 * The entry points are the public routes, the subscriptions, and the operations that no service in
 * the system calls. Events are not part of a path, because the response does not wait for
 * subscribers. The services that they reach are listed in `asyncDependencies`, and each
 * subscription starts its own path.
 *
 * No response waits for a workflow, a schedule or a leader either. An operation that only they call
 * starts its own path, so that thresholds still apply to it.
 */
import { RETRY_DEFAULT, DELIVERY_MS_MAX, DEADLINE_MS_MAX } from 'holdfast/internal'
import { findHeaviestPath, type Load, computeLoads } from './analysis/amplification.ts'
import { at, get } from './lookup.ts'
import {
  createAvailabilityCalculator,
  type Availability,
  type PathAvailability,
} from './analysis/availability.ts'
import type { CallGraph, CallStep } from './analysis/call-graph.ts'
import { computeDepths } from './analysis/depth.ts'
import type { CallEdge, Graph, HandlerNode } from './graph.ts'
import { type Latency, stepLatency, computeWaits, type WorkMs } from './analysis/latency.ts'
import { slowRequestRatio } from './analysis/tail-latency.ts'

/**
 * An entry point and its metrics. Each nested `path` lists the handlers from the entry point to the
 * worst case for that metric.
 */
export interface Path {
  /** The name of the entry point's handler, such as `orders.place`. */
  readonly name: string
  /** For example, `POST /orders` or `event inventory.reserved`. */
  readonly entryPoint: string
  readonly isEvent: boolean
  /** True if only workflows, schedules or leaders call the handler. */
  readonly isBackground: boolean
  /** The longest time that the handler waits for its dependencies, excluding its own work. */
  readonly waits: Latency & { readonly path: readonly string[] }
  readonly amplification: Omit<Load, 'heaviest'> & {
    readonly path: readonly string[]
    /** The default number of attempts before an event is dead-lettered. It is 1 for a request. */
    readonly deliveries: number
    /** The most attempts in one call from a workflow, a schedule or a leader. It is 1 without one. */
    readonly callerAttempts: number
  }
  readonly depth: { readonly calls: number; readonly path: readonly string[] }
  /**
   * The total number of calls if nothing fails, and the fraction of requests in which at least one
   * call exceeds its p99 latency.
   */
  readonly fanOut: { readonly calls: number; readonly tailRatio: number }
  readonly availability: PathAvailability
  /** The services that the path reaches only asynchronously, through events and workflows. */
  readonly asyncDependencies: readonly string[]
}

/** Inputs that cannot be derived from the declarations. */
export interface Assumptions {
  readonly availability: Availability
  readonly workMs: WorkMs
}

/** Returns all paths of a graph, in the order of its handlers. */
export function buildPaths(
  graph: Graph,
  callGraph: CallGraph,
  assumptions: Assumptions,
): readonly Path[] {
  const indexes = new Map(callGraph.handlers.map(({ name }, index) => [name, index]))
  const context: PathContext = {
    callGraph,
    assumptions,
    waits: computeWaits(callGraph, assumptions.workMs),
    depths: computeDepths(callGraph),
    triggers: findTriggeredHandlers(graph, callGraph, indexes),
    backgroundCallees: findBackgroundCallees(graph),
    availabilityOf: createAvailabilityCalculator(graph, assumptions.availability),
  }
  return findEntryPoints(graph, callGraph).map((handler) =>
    buildPath(context, get(indexes, handler.name)),
  )
}

/** Values that are computed once and shared by all paths. */
interface PathContext {
  readonly callGraph: CallGraph
  readonly assumptions: Assumptions
  readonly waits: readonly Latency[]
  readonly depths: readonly number[]
  /** For each handler, the handlers that it triggers through calls, events and workflows. */
  readonly triggers: readonly (readonly number[])[]
  readonly backgroundCallees: ReadonlyMap<string, number>
  readonly availabilityOf: (handler: string) => PathAvailability
}

function findEntryPoints(
  { services, handlers }: Graph,
  { steps, handlers: ordered }: CallGraph,
): HandlerNode[] {
  const external = new Set(services.filter((each) => each.isExternal).map(({ name }) => name))
  const called = new Set(steps.flat().map(({ to }) => at(ordered, to).name))
  return handlers.filter(
    ({ name, route, kind, service }) =>
      !external.has(service) &&
      (kind === 'subscription' || route !== undefined || !called.has(name)),
  )
}

/**
 * Returns the operations that background work calls and declared clients do not, each with the most
 * attempts in one such call.
 */
function findBackgroundCallees({ calls, clients }: Graph): ReadonlyMap<string, number> {
  const background = calls.filter(({ backgroundCallers }) => backgroundCallers.length > 0)
  const ofClients = new Set(clients.flatMap((each) => each.calls.map(calleeName)))
  return new Map(
    [...Map.groupBy(background, calleeName)]
      .filter(([callee]) => !ofClients.has(callee))
      .map(([callee, edges]) => [
        callee,
        Math.max(...edges.map(({ policy }) => policy.attemptsMax)),
      ]),
  )
}

/** Returns the name of the operation that an edge calls, such as `payments.charge`. */
export function calleeName({ target, operation }: Pick<CallEdge, 'target' | 'operation'>): string {
  return `${target}.${operation}`
}

function buildPath(context: PathContext, root: number): Path {
  const { callGraph, assumptions, waits, depths } = context
  const handler = at(callGraph.handlers, root)
  const loads = computeLoads(callGraph, root)
  const isEvent = handler.kind === 'subscription'
  const toNames = (path: readonly number[]): string[] =>
    path.map((index) => at(callGraph.handlers, index).name)
  const { enforcedMs, unenforcedMs } = at(waits, root)
  const callMs = (step: CallStep): number =>
    stepLatency(callGraph, waits, step, assumptions.workMs).enforcedMs
  return {
    name: handler.name,
    entryPoint: describeEntryPoint(handler),
    isEvent,
    isBackground: handler.route === undefined && context.backgroundCallees.has(handler.name),
    waits: {
      // The caller or the relay stops waiting after this time.
      enforcedMs: Math.min(isEvent ? DELIVERY_MS_MAX : DEADLINE_MS_MAX, enforcedMs),
      unenforcedMs,
      path: toNames(followLargestCalls(callGraph, root, callMs)),
    },
    amplification: {
      ...amplificationOf(loads, root, toNames),
      deliveries: isEvent ? RETRY_DEFAULT.maxAttempts : 1,
      callerAttempts: context.backgroundCallees.get(handler.name) ?? 1,
    },
    depth: {
      calls: at(depths, root),
      path: toNames(followLargestCalls(callGraph, root, ({ to }) => 1 + at(depths, to))),
    },
    fanOut: fanOutOf(loads, root),
    availability: context.availabilityOf(handler.name),
    asyncDependencies: findAsyncDependencies(context, loads),
  }
}

function describeEntryPoint({ name, route, subscribesTo }: HandlerNode): string {
  if (subscribesTo !== undefined) return `event ${subscribesTo}`
  return route ?? `POST /${name.replace('.', '/')}`
}

/**
 * Returns the path from `root` that always takes the call with the largest `size`. It never visits
 * a handler twice.
 */
function followLargestCalls(
  { steps }: CallGraph,
  root: number,
  size: (step: CallStep) => number,
): readonly number[] {
  const path = new Set([root])
  for (const index of path) {
    const unvisited = at(steps, index).filter(({ to }) => !path.has(to))
    const [largest] = unvisited.toSorted((a, b) => size(b) - size(a))
    if (largest !== undefined) path.add(largest.to)
  }
  return [...path]
}

/** Returns the load on the handler that receives the most requests. */
function amplificationOf(
  loads: ReadonlyMap<number, Load>,
  root: number,
  toNames: (path: readonly number[]) => string[],
): Omit<Path['amplification'], 'deliveries' | 'callerAttempts'> {
  const [worst] = [...loads].toSorted(([, a], [, b]) => b.product - a.product)
  const [target, load] = worst ?? [root, at([...loads.values()], 0)]
  const { base, product, bounded, down } = load
  return { base, product, bounded, down, path: toNames(findHeaviestPath(loads, target)) }
}

function fanOutOf(loads: ReadonlyMap<number, Load>, root: number): Path['fanOut'] {
  let calls = 0
  for (const [index, { base }] of loads) if (index !== root) calls += base
  return { calls, tailRatio: slowRequestRatio(calls) }
}

/**
 * Returns, for each handler, the indexes of its callees, of the subscribers to its events, and of
 * the callees of the workflows that it can start. A query cannot start a workflow.
 */
function findTriggeredHandlers(
  { calls }: Graph,
  { handlers, steps }: CallGraph,
  indexes: ReadonlyMap<string, number>,
): readonly (readonly number[])[] {
  const subscribers = Map.groupBy(handlers.keys(), (index) => at(handlers, index).subscribesTo)
  const workflowCalls = Map.groupBy(
    calls.filter(({ backgroundCallers }) =>
      backgroundCallers.some(({ kind }) => kind === 'workflow'),
    ),
    ({ source }) => source,
  )
  return handlers.map(({ emits, kind, service }, index) => [
    ...(kind === 'query' ? [] : (workflowCalls.get(service) ?? [])).map((edge) =>
      get(indexes, calleeName(edge)),
    ),
    ...at(steps, index).map(({ to }) => to),
    ...emits.flatMap((event) => subscribers.get(event) ?? []),
  ])
}

/** Returns the services that the path reaches only through events and workflows. */
function findAsyncDependencies(
  { callGraph, triggers }: PathContext,
  loads: ReadonlyMap<number, Load>,
): readonly string[] {
  const serviceOf = (index: number): string => at(callGraph.handlers, index).service
  const reached = new Set(loads.keys())
  for (const index of reached) for (const each of at(triggers, index)) reached.add(each)
  const awaited = new Set([...loads.keys()].map(serviceOf))
  return [...new Set([...reached].map(serviceOf))].filter((each) => !awaited.has(each)).toSorted()
}
