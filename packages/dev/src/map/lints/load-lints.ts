/**
 * Load lints, which find concurrency limits, instance counts and capacities that are too small for
 * the load.
 *
 * Without a request rate, only the sum of the concurrency limits and the fan-out can be checked.
 *
 * Based on Little's law for calls in flight, and on Bronson et al., "Metastable Failures in
 * Distributed Systems" (2021), for overload that persists after its cause is gone.
 */
import { REQUESTS_IN_FLIGHT_MAX, formatCount, plural } from 'holdfast/internal'
import type { Finding } from './finding.ts'
import type { CallEdge } from '../graph.ts'
import type { Demand } from '../analysis/load.ts'
import type { CallMetrics, SystemMetrics } from '../metrics.ts'

/** Returns the number of instances of a service. */
export type Instances = (service: string) => number

/**
 * Callers rarely all reach their concurrency limits at once, so the sum may exceed the callee's
 * limit by this factor.
 */
const OVERSUBSCRIPTION_RATIO = 1.5

/** A fan-out is reported if at least this fraction of requests includes a slow call. */
const SLOW_REQUEST_RATIO = 0.1

/** Returns the findings about load and capacity. */
export function lintLoad(metrics: SystemMetrics, instances: Instances): readonly Finding[] {
  return [
    ...metrics.calls.flatMap((each) => lintBulkhead(each, instances)),
    ...lintOversubscription(metrics, instances),
    ...metrics.demands.flatMap(lintRetryStormRisk),
    ...lintFanOut(metrics),
  ]
}

/** Compares the calls in flight, by Little's law, with the edge's bulkhead. */
function lintBulkhead({ edge, inFlight }: CallMetrics, instances: Instances): Finding[] {
  const permits = edge.resolved.edge.bulkhead.inFlightMax * instances(edge.source)
  if (inFlight === undefined || inFlight <= permits) return []
  return [
    {
      code: 'bulkhead-too-small',
      severity: 'warning',
      location: edge.name,
      path: [],
      message: `at this rate, up to ${formatCount(inFlight)} calls can be in flight, but the edge allows ${permits} across all instances of ${edge.source}`,
      fix: 'Raise `concurrency`, lower the deadline, or run more instances. Excess calls are rejected.',
    },
  ]
}

/**
 * Finds services whose callers can together send more concurrent requests than the service admits.
 */
function lintOversubscription({ graph }: SystemMetrics, instances: Instances): Finding[] {
  const internal = new Set(
    graph.services.filter((each) => !each.isExternal).map(({ name }) => name),
  )
  const byTarget = Map.groupBy(graph.calls, ({ target }) => target)
  return [...byTarget].flatMap(([target, calls]) => {
    const callers = [...Map.groupBy(calls, ({ source }) => source)]
    const permits = callers.reduce(
      (sum, [source, own]) => sum + permitsOf(own) * instances(source),
      0,
    )
    const admitted = REQUESTS_IN_FLIGHT_MAX * instances(target)
    if (!internal.has(target) || permits <= admitted * OVERSUBSCRIPTION_RATIO) return []
    return [
      {
        code: 'callee-must-shed',
        severity: 'note',
        location: target,
        path: callers.map(([source]) => source),
        message: `${plural(callers.length, 'caller')} can send ${permits} concurrent requests to ${target}, which admits ${admitted} and rejects the rest`,
        fix: "Lower the callers' `concurrency`, or run more instances of the callee. No change is needed if load shedding is acceptable.",
      },
    ]
  })
}

/**
 * Returns the total concurrency limit of these edges for one instance. All operations of an edge
 * share its limit.
 */
function permitsOf(calls: readonly CallEdge[]): number {
  const edges = new Set(calls.map(({ resolved }) => resolved.edge))
  return [...edges].reduce((sum, { bulkhead }) => sum + bulkhead.inFlightMax, 0)
}

function lintRetryStormRisk({
  service,
  worstPerSecond,
  capacityPerSecond,
  headroom,
}: Demand): Finding[] {
  if (headroom === undefined || capacityPerSecond === undefined || headroom >= 1) return []
  return [
    {
      code: 'retry-storm-risk',
      severity: 'warning',
      location: service,
      path: [],
      message: `${service} can receive ${formatCount(worstPerSecond)} requests per second including retries, but its capacity is ${formatCount(capacityPerSecond)}, so only admission control protects it during a failure`,
      fix: 'Add capacity, or retry in fewer of the layers that call it.',
    },
  ]
}

function lintFanOut({ paths }: SystemMetrics): Finding[] {
  return paths
    .filter(({ fanOut }) => Number.isFinite(fanOut.calls) && fanOut.tailRatio >= SLOW_REQUEST_RATIO)
    .map(({ name, fanOut }) => ({
      code: 'wide-fan-out',
      severity: 'note',
      location: name,
      path: [],
      message: `one request makes ${formatCount(fanOut.calls)} calls, so ${formatCount(100 * fanOut.tailRatio)}% of requests include a call that exceeds its p99 latency`,
      fix: 'Batch the calls, keep a local copy of the data that is updated by events, or hedge the slowest call.',
    }))
}
