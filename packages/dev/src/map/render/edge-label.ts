/**
 * Edge labels: one-line descriptions of an edge's guarantees and observed behavior, shared by all
 * renderers.
 */
import {
  type BrokerGuarantees,
  type BreakerPolicy,
  type HedgePolicy,
  type ResolvedPolicy,
  formatCount,
  formatDuration,
  plural,
  formatPercent,
} from 'holdfast/internal'
import { isAssumedCaller } from '../background.ts'
import { formatCallers } from './background-label.ts'
import type { EventEdge, HandlerNode } from '../graph.ts'
import type { ObservedCalls, ObservedEvents, Percentiles } from '../observed/aggregate.ts'
import type { CallMetrics } from '../metrics.ts'

/** Formats the deadline and attempt limit of a call edge: `deadline 2 s, up to 3 attempts`. */
export function formatCallPolicy({ edge: { policy } }: CallMetrics): string {
  const { deadlineMs, attemptsMax } = policy
  const time = formatDuration(deadlineMs)
  return attemptsMax === 1
    ? `deadline ${time}, 1 attempt`
    : `deadline ${time}, up to ${attemptsMax} attempts`
}

/** Describes what the caller of an edge can rely on. */
export function describeCall(numbers: CallMetrics, key: string | undefined): string {
  const { edge, fit, inFlight } = numbers
  const { attemptsMax, hasFallback } = edge.policy
  const slow = fit.slow < attemptsMax ? ` (${fit.slow} if they time out)` : ''
  return [
    formatCallPolicy(numbers) + slow,
    describeRetrySafety(edge.kind, key),
    ...(hasFallback ? ['fallback on failure'] : []),
    ...describeOptions(edge.resolved),
    ...(inFlight === undefined ? [] : [`up to ${formatCount(inFlight)} in flight`]),
    ...describeBackgroundCallers(numbers),
  ].join('; ')
}

function describeBackgroundCallers({ edge, isBackgroundOnly }: CallMetrics): string[] {
  const { backgroundCallers: callers } = edge
  if (callers.length === 0) return []
  const verb = callers.some(isAssumedCaller) ? 'may be called by' : 'called by'
  const prefix = isBackgroundOnly ? verb : 'may also be called by'
  return [`${prefix} ${formatCallers(callers)}`]
}

/** Describes the declared options other than deadline and attempts, in pipeline order. */
function describeOptions(policy: ResolvedPolicy): string[] {
  const { declared, cache, breaker, hedge, edge, attemptsMax } = policy
  const isDeclared = (part: string): boolean =>
    Object.keys(declared).some((path) => path === part || path.startsWith(`${part}.`))
  const { firstAttemptMs } = edge
  const { inFlightMax, queueMax } = edge.bulkhead
  return [
    ...(cache === undefined ? [] : [`cached for ${formatDuration(cache.maxAgeMs)}`]),
    ...(firstAttemptMs === undefined || attemptsMax === 1
      ? []
      : [`first attempt ${formatDuration(firstAttemptMs)}`]),
    ...(hedge === undefined || attemptsMax === 1 ? [] : [hedgeText(hedge)]),
    ...(isDeclared('breaker') ? [breakerText(breaker)] : []),
    ...(isDeclared('edge.bulkhead') ? [`concurrency ${inFlightMax}, queue ${queueMax}`] : []),
    ...(edge.criticality === undefined ? [] : [`criticality: ${edge.criticality}`]),
  ]
}

/** The name `'key'` means that the key is not a single input field. */
function idempotencyKeyText(key: string): string {
  return key === 'key' ? 'has an idempotency key' : `idempotency key: ${key}`
}

function hedgeText({ delayMs }: HedgePolicy): string {
  return `hedged after ${delayMs === undefined ? 'an adaptive delay' : formatDuration(delayMs)}`
}

function breakerText(breaker: BreakerPolicy | undefined): string {
  if (breaker === undefined) return 'no breaker'
  const { callsMin, failureRate, openMs } = breaker
  return `breaker opens for ${formatDuration(openMs)} at ${formatCount(100 * failureRate)} % failures in at least ${callsMin} calls`
}

function describeRetrySafety(kind: 'command' | 'query', key: string | undefined): string {
  if (kind === 'query') return 'read-only'
  if (key === undefined) return 'outcome may be UNKNOWN; not retried by the edge'
  return `outcome may be UNKNOWN; ${idempotencyKeyText(key)}`
}

/** Describes what a subscriber can rely on. */
export function describeEvent(arrow: EventEdge, broker: BrokerGuarantees): string {
  const { orderedBy, topic } = arrow
  const order = orderedBy === undefined ? 'unordered' : `ordered by ${orderedBy}`
  if (topic?.isPublished === true)
    return `at least once, ${order}; published on the Kafka topic ${topic.name}`
  const brokerText = topic ? `from the Kafka topic ${topic.name}` : describeBroker(arrow, broker)
  const suffix = brokerText === undefined ? '' : `, ${brokerText}`
  const awaited = arrow.awaitedBy.map((name) => `; awaited by workflow ${name}`).join('')
  return `at least once, ${order}, deduplicated (inbox); asynchronous${suffix}${awaited}`
}

/**
 * Describes the guarantee of a broker that stores messages. Returns `undefined` if there is no such
 * broker.
 */
function describeBroker(
  { isPushed }: Pick<EventEdge, 'isPushed'>,
  { name, ack, durability }: BrokerGuarantees,
): string | undefined {
  if (isPushed) return 'over HTTP'
  if (ack === 'consumer') return undefined
  return `acknowledged by ${name}; LOST if ${durability}`
}

/** Returns a short form of the broker's guarantee for diagrams: `Kafka R3 · broker ack`. */
export function formatBrokerLabel(
  { isPushed, topic }: Pick<EventEdge, 'isPushed' | 'topic'>,
  { name, ack }: BrokerGuarantees,
): string | undefined {
  if (topic !== undefined) return 'Kafka topic'
  if (ack === 'consumer') return undefined
  return isPushed ? 'HTTP' : `${name} · broker ack`
}

/** Describes what an external client can rely on at an entry point. */
export function describeEntryPoint({ kind, key }: HandlerNode): string {
  if (kind === 'query') return 'read-only'
  const retrySafety =
    key === undefined ? 'no idempotency key, unsafe to retry' : idempotencyKeyText(key)
  return `one transaction; ${retrySafety}`
}

/**
 * Formats call statistics: `p50 38 ms, p99 240 ms, max 251 ms, 1.08 attempts per call, 99.20 % of
 * 1204 completed`.
 */
export function formatObservedCalls(observed: ObservedCalls): string {
  return `${formatPercentiles(observed)}, ${formatCount(observed.attemptsMean)} attempts per call, ${formatCompletionRate(observed)}`
}

/**
 * Formats the completion rate: `99.20 % of 1204 completed, 3 degraded`. A call that failed and was
 * served from a fallback or a cache counts as degraded.
 */
export function formatCompletionRate(observed: ObservedCalls): string {
  const { count, degraded } = observed
  const rate = formatPercent(countCompleted(observed) / Math.max(1, count))
  return `${rate} of ${count} completed${degraded === 0 ? '' : `, ${degraded} degraded`}`
}

/** Counts the calls for which the callee returned a result or a declared refusal. */
export function countCompleted({ outcomes, degraded }: ObservedCalls): number {
  return (outcomes['ok'] ?? 0) + (outcomes['refused'] ?? 0) - degraded
}

/** Formats latency percentiles: `p50 38 ms, p99 240 ms, max 251 ms`. */
export function formatPercentiles({ p50Ms, p99Ms, worstMs }: Percentiles): string {
  return `p50 ${formatDuration(p50Ms)}, p99 ${formatDuration(p99Ms)}, max ${formatDuration(worstMs)}`
}

/** Formats event statistics. The latency is the lag from commit to acknowledgement. */
export function formatObservedEvents(observed: ObservedEvents): string {
  const lag = observed.count === 0 ? [] : [`lag ${formatPercentiles(observed)}`]
  return [...lag, ...describeDeliveries([observed])].join(', ')
}

/** Summarizes the deliveries of one or more edges: `204 delivered`, `3 failed`, `1 dead letter`. */
export function describeDeliveries(observed: readonly ObservedEvents[]): readonly string[] {
  const sum = (select: (each: ObservedEvents) => number): number =>
    observed.reduce((total, each) => total + select(each), 0)
  const [delivered, failed] = [sum(({ count }) => count), sum((each) => each.failed)]
  const [duplicateCount, dead] = [sum(({ duplicates }) => duplicates), sum((each) => each.dead)]
  return [
    delivered + failed === 0 ? 'reported only by the consumer' : `${delivered} delivered`,
    ...(failed === 0 ? [] : [`${failed} failed`]),
    ...(duplicateCount === 0 ? [] : [`${plural(duplicateCount, 'duplicate')} ignored`]),
    ...(dead === 0 ? [] : [plural(dead, 'dead letter')]),
  ]
}
