/**
 * Builds the map of a system: its graph, the metrics of its edges and paths, and the lint findings.
 *
 * The map is derived only from the declarations that run. Anything that they cannot express, such
 * as the availability of a machine or the duration of a handler, is an assumption and is printed as
 * one.
 */
import { HoldfastError, type BrokerGuarantees, HTTP_PUSH, type System } from 'holdfast/internal'
import { get } from './lookup.ts'
import { attemptsThatFit } from './analysis/attempts.ts'
import { AVAILABILITY_DEFAULT } from './analysis/availability.ts'
import { type CallGraph, buildCallGraph } from './analysis/call-graph.ts'
import { computeInFlight } from './analysis/capacity.ts'
import { lintDrift } from './lints/drift.ts'
import { computeDemands } from './analysis/load.ts'
import { computeStaleness, type StalenessByQuery } from './analysis/staleness.ts'
import { lintStaleness } from './lints/staleness-lints.ts'
import type { Finding } from './lints/finding.ts'
import { type Causes, type Graph, buildGraph } from './graph.ts'
import { stepLatency, computeWaits, type WorkMs } from './analysis/latency.ts'
import { lintDeclarations } from './lints/declaration-lints.ts'
import { lintLeaders } from './lints/leader-lints.ts'
import { lintLoad } from './lints/load-lints.ts'
import { lintObjectives } from './lints/objective-lints.ts'
import type { Observation } from './observed/aggregate.ts'
import { buildPaths } from './path.ts'
import { lintPolicies } from './lints/policy-lints.ts'
import { lintRetriedWork } from './lints/retried-work-lints.ts'
import type { CallMetrics, SystemMetrics } from './metrics.ts'

/** Inputs to the map that the declarations do not contain. */
export interface MapOptions {
  /**
   * The calls and events that handlers actually cause.
   *
   * @defaultValue all possible calls and events
   */
  readonly causes?: Causes
  /** The fraction of time that each service, external service or database (`db(orders)`) is up. */
  readonly availability?: Readonly<Record<string, number>>
  /** The availability of anything not listed in `availability`. @defaultValue 0.999 */
  readonly availabilityDefault?: number
  /** The maximum duration of each handler's own work, in milliseconds. @defaultValue unknown */
  readonly workMs?: Readonly<Record<string, number>>
  /**
   * The requests per second at every entry point, used to compute calls in flight and the load on
   * each service.
   */
  readonly ratePerSecond?: number
  /** The requests per second that each service can handle across all of its instances. */
  readonly capacityPerSecond?: Readonly<Record<string, number>>
  /** The number of instances of each service. @defaultValue 1 */
  readonly instances?: Readonly<Record<string, number>>
  /** The guarantees of the transport that delivers events. @defaultValue HTTP push */
  readonly broker?: BrokerGuarantees
}

/** The options with which the development tools build a map. */
export interface ObservedMapOptions extends MapOptions {
  /** Observed traffic, to compare with the declarations. */
  readonly observation?: Observation
}

/** The assumptions from `MapOptions` that the map was built with, including their defaults. */
export interface MapAssumptions extends Required<
  Pick<MapOptions, 'causes' | 'availability' | 'availabilityDefault' | 'workMs' | 'instances'>
> {
  readonly ratePerSecond: number | undefined
}

/** The graph, metrics and findings of a system. */
export interface SystemMap extends SystemMetrics {
  readonly assumed: MapAssumptions
  readonly broker: BrokerGuarantees
  readonly staleness: StalenessByQuery
  readonly findings: readonly Finding[]
  readonly observation: Observation | undefined
}

/** Builds the map of a declared system. @throws HF_DECLARATION_INVALID (effect none) */
export function buildMap(system: System, options: ObservedMapOptions = {}): SystemMap {
  const graph = buildGraph(system, options.causes)
  validateOptions(graph, options)
  const callGraph = buildCallGraph(graph)
  const { availability = {}, availabilityDefault = AVAILABILITY_DEFAULT, causes = {} } = options
  const workMs: WorkMs = (handler) => options.workMs?.[handler]
  const paths = buildPaths(graph, callGraph, {
    availability: (name) => availability[name] ?? availabilityDefault,
    workMs,
  })
  const { ratePerSecond, capacityPerSecond = {}, instances = {} } = options
  const demands =
    ratePerSecond === undefined
      ? undefined
      : computeDemands(callGraph, paths, { ratePerSecond, capacityPerSecond })
  const rateOf = (edge: string): number | undefined =>
    ratePerSecond && ratePerSecond * (demands?.callsPerEdge.get(edge) ?? 0)
  const calls = computeCallMetrics(graph, callGraph, { workMs, rateOf })
  const metrics: SystemMetrics = {
    graph,
    callGraph,
    calls,
    paths,
    demands: demands?.services ?? [],
  }
  const { observation } = options
  const drift = observation === undefined ? [] : lintDrift(metrics, observation)
  const staleness = computeStaleness(system, callGraph)
  return {
    ...metrics,
    staleness,
    assumed: {
      causes,
      availability,
      availabilityDefault,
      workMs: options.workMs ?? {},
      instances,
      ratePerSecond,
    },
    broker: options.broker ?? HTTP_PUSH,
    findings: sortBySeverity([
      ...lintDeclarations(metrics),
      ...lintLeaders(graph),
      ...lintRetriedWork(system, causes),
      ...lintObjectives(system, graph, { availability, availabilityDefault, workMs }),
      ...lintPolicies(metrics, workMs),
      ...lintLoad(metrics, (service) => instances[service] ?? 1),
      ...lintStaleness(graph, staleness),
      ...drift,
    ]),
    observation,
  }
}

function validateOptions({ services, stores, handlers }: Graph, options: MapOptions): void {
  const components = new Set([...services, ...stores].map(({ name }) => name))
  const names = new Set(handlers.map(({ name }) => name))
  const availabilities = { ...options.availability, default: options.availabilityDefault ?? 1 }
  const issues = [
    ...Object.keys(options.availability ?? {})
      .filter((each) => !components.has(each))
      .map((each) => `'${each}' is not a service or database in this system`),
    ...Object.entries(availabilities)
      .filter(([, ratio]) => !(ratio > 0 && ratio <= 1))
      .map(
        ([each, ratio]) =>
          `the availability of '${each}' must be greater than 0 and at most 1, but is ${ratio}`,
      ),
    ...Object.entries({ ...options.capacityPerSecond, ...options.instances })
      .filter(([each, count]) => !components.has(each) || !(count > 0))
      .map(
        ([each, count]) =>
          `'${each}' is not a service in this system, or its value ${count} is not greater than 0`,
      ),
    ...Object.keys(options.workMs ?? {})
      .filter((each) => !names.has(each))
      .map((each) => `'${each}' is not a handler in this system`),
  ]
  if (issues.length === 0) return
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `invalid map options: ${issues.join('; ')}`,
    fix: `Use the names that the map prints, such as ${[...components].slice(0, 8).join(', ')}.`,
  })
}

function computeCallMetrics(
  graph: Graph,
  callGraph: CallGraph,
  {
    workMs,
    rateOf,
  }: { readonly workMs: WorkMs; readonly rateOf: (edge: string) => number | undefined },
): readonly CallMetrics[] {
  const waits = computeWaits(callGraph, workMs)
  const indexes = new Map(callGraph.handlers.map(({ name }, index) => [name, index]))
  const onPaths = new Set(graph.handlers.flatMap(({ calls }) => calls.map(({ edge }) => edge)))
  return graph.calls.map((edge) => {
    const to = get(indexes, `${edge.target}.${edge.operation}`)
    const latency = stepLatency(callGraph, waits, { to, times: 1, edge }, workMs)
    const isBackgroundOnly = edge.backgroundCallers.length > 0 && !onPaths.has(edge)
    const rate = isBackgroundOnly ? undefined : rateOf(edge.name)
    return {
      edge,
      ...latency,
      isBackgroundOnly,
      fit: attemptsThatFit(edge.policy),
      inFlight:
        rate === undefined
          ? undefined
          : computeInFlight({ ratePerSecond: rate, holdMs: latency.enforcedMs }),
    }
  })
}

function sortBySeverity(findings: readonly Finding[]): readonly Finding[] {
  const weight = { error: 0, warning: 1, note: 2 } as const
  return findings.toSorted((a, b) => weight[a.severity] - weight[b.severity])
}
