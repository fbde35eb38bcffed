/**
 * Builds the map of a system: its graph, the metrics of its edges and paths, and the lint findings.
 *
 * The map is derived only from the declarations that run. Anything that they cannot express, such
 * as the availability of a machine or the duration of a handler, is an assumption and is printed as
 * one.
 */
import { HoldfastError, type BrokerGuarantees, HTTP_PUSH, type System } from 'holdfast/internal'
import { get } from './at.ts'
import { attemptsThatFit } from './analysis/attempts.ts'
import { AVAILABILITY_DEFAULT } from './analysis/availability.ts'
import { type Calling, callingOf } from './analysis/call-graph.ts'
import { inFlight } from './analysis/capacity.ts'
import { contradictions } from './lints/drift.ts'
import { demandsOf } from './analysis/load.ts'
import type { Finding } from './lints/finding.ts'
import { type Causes, type Graph, buildGraph } from './graph.ts'
import { stepLatency, waitsOf, type WorkMs } from './analysis/latency.ts'
import { lint } from './lints/lints.ts'
import { loadLints } from './lints/load-lints.ts'
import type { Observation } from './observed/aggregate.ts'
import { pathsOf } from './path.ts'
import { policyLints } from './lints/policy-lints.ts'
import type { CallNumbers, Numbers } from './metrics.ts'

/** Inputs to the map that the declarations do not contain. */
export interface MapOptions {
  /**
   * The calls and events that handlers actually cause. @defaultValue all possible calls and events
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
  /** Telemetry from the running system, to compare with the declarations. */
  readonly observation?: Observation
}

/** The assumptions from `MapOptions` that the map was built with, including their defaults. */
export interface Assumed extends Required<
  Pick<MapOptions, 'causes' | 'availability' | 'availabilityDefault' | 'workMs' | 'instances'>
> {
  readonly ratePerSecond: number | undefined
}

/** The graph, metrics and findings of a system. */
export interface SystemMap extends Numbers {
  readonly assumed: Assumed
  readonly broker: BrokerGuarantees
  readonly findings: readonly Finding[]
  readonly observation: Observation | undefined
}

/**
 * Builds the map of a declared system.
 *
 * @throws HF_DECLARATION_INVALID (effect none) if an edge has no valid target, or if an option
 *   names something that is not in the system.
 * @example
 * const map = buildMap(market, { availability: { provider: 0.995 } })
 */
export function buildMap(system: System, options: MapOptions = {}): SystemMap {
  const graph = buildGraph(system, options.causes)
  refuseStrangers(graph, options)
  const calling = callingOf(graph)
  const { availability = {}, availabilityDefault = AVAILABILITY_DEFAULT, causes = {} } = options
  const workMs: WorkMs = (handler) => options.workMs?.[handler]
  const paths = pathsOf(graph, calling, {
    availability: (name) => availability[name] ?? availabilityDefault,
    workMs,
  })
  const { ratePerSecond, capacityPerSecond = {}, instances = {} } = options
  const demanded =
    ratePerSecond === undefined
      ? undefined
      : demandsOf(calling, paths, { ratePerSecond, capacityPerSecond })
  const rateOf = (arrow: string): number | undefined =>
    ratePerSecond && ratePerSecond * (demanded?.taken.get(arrow) ?? 0)
  const calls = callNumbers(graph, calling, { workMs, rateOf })
  const numbers: Numbers = { graph, calling, calls, paths, demands: demanded?.services ?? [] }
  const { observation } = options
  const found = observation === undefined ? [] : contradictions(numbers, observation)
  return {
    ...numbers,
    assumed: {
      causes,
      availability,
      availabilityDefault,
      workMs: options.workMs ?? {},
      instances,
      ratePerSecond,
    },
    broker: options.broker ?? HTTP_PUSH,
    findings: sorted([
      ...lint(numbers),
      ...policyLints(numbers, workMs),
      ...loadLints(numbers, (service) => instances[service] ?? 1),
      ...found,
    ]),
    observation,
  }
}

function refuseStrangers({ services, stores, handlers }: Graph, options: MapOptions): void {
  const things = new Set([...services, ...stores].map(({ name }) => name))
  const names = new Set(handlers.map(({ name }) => name))
  const shares = { ...options.availability, default: options.availabilityDefault ?? 1 }
  const faults = [
    ...Object.keys(options.availability ?? {})
      .filter((each) => !things.has(each))
      .map((each) => `'${each}' is not a service or database in this system`),
    ...Object.entries(shares)
      .filter(([, share]) => !(share > 0 && share <= 1))
      .map(([each, share]) => `the availability of '${each}' must be greater than 0 and at most 1, but is ${share}`),
    ...Object.entries({ ...options.capacityPerSecond, ...options.instances })
      .filter(([each, count]) => !things.has(each) || !(count > 0))
      .map(([each, count]) => `'${each}' is not a service in this system, or its value ${count} is not greater than 0`),
    ...Object.keys(options.workMs ?? {})
      .filter((each) => !names.has(each))
      .map((each) => `'${each}' is not a handler in this system`),
  ]
  if (faults.length === 0) return
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `invalid map options: ${faults.join('; ')}`,
    fix: `Use the names that the map prints, such as ${[...things].slice(0, 8).join(', ')}.`,
  })
}

function callNumbers(
  graph: Graph,
  calling: Calling,
  {
    workMs,
    rateOf,
  }: { readonly workMs: WorkMs; readonly rateOf: (arrow: string) => number | undefined },
): readonly CallNumbers[] {
  const waits = waitsOf(calling, workMs)
  const places = new Map(calling.handlers.map(({ name }, place) => [name, place]))
  return graph.calls.map((arrow) => {
    const to = get(places, `${arrow.target}.${arrow.operation}`)
    const latency = stepLatency(calling, waits, { to, times: 1, arrow }, workMs)
    const rate = rateOf(arrow.name)
    return {
      arrow,
      ...latency,
      fit: attemptsThatFit(arrow.policy),
      inFlight:
        rate === undefined
          ? undefined
          : inFlight({ ratePerSecond: rate, holdMs: latency.enforcedMs }),
    }
  })
}

function sorted(findings: readonly Finding[]): readonly Finding[] {
  const weight = { error: 0, warning: 1, note: 2 } as const
  return findings.toSorted((a, b) => weight[a.severity] - weight[b.severity])
}
