/**
 * Resolves the options of an edge into a complete policy, and records where each value came from.
 *
 * The RPC client enforces, the map renders and `holdfast explain` prints the same frozen object, so
 * the three cannot disagree.
 *
 * Invariants:
 *   policy-numbers-pass-unchanged: Every number is in the unit that its name states, and is passed unchanged to a
 *     component in `policy/`.
 *   undeclared-values-are-defaults: A value that is not listed in `declared` is the default.
 *   operations-share-one-edge-object: All operations of an edge share one `edge` object. That object is the key for
 *     their retry budget, bulkhead and endpoints.
 *
 * The defaults follow Linkerd, Finagle and Envoy where those agree. The module headers in `policy/`
 * give the reason for each.
 */
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Command, Query } from './contract.ts'
import { CRITICALITIES, type Criticality } from '../../core/model/criticality.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import { type Preset, type PresetPolicy, presets } from './preset.ts'

/** Where a policy value that is not the default was declared. */
export type PolicySource = 'preset' | 'edge' | 'operation'

/** The part of the policy that all operations of an edge share. */
export interface EdgePolicy {
  /**
   * The highest criticality of a call on this edge. If `undefined`, a call inherits it from the
   * current request.
   */
  readonly criticality: Criticality | undefined
  /** The declared timeout of the first of several attempts. See `firstAttemptLimitMs`. */
  readonly firstAttemptMs: number | undefined
  readonly budget: {
    readonly retriesMax: number
    readonly callsPerRetry: number
    readonly refillIntervalMs: number
  }
  readonly bulkhead: {
    readonly inFlightMax: number
    readonly queueMax: number
    readonly waitMsMax: number
  }
  readonly retryAfter: {
    readonly holdMsMax: number
    readonly waitingMax: number
  }
  readonly endpoints: {
    readonly endpointsMax: number
    readonly decayMs: number
    readonly penaltyMs: number
    readonly slowStartMs: number
    readonly failuresInARowMax: number
    readonly callsMin: number
    readonly successMin: number
    readonly ejectMs: number
    readonly ejectMsMax: number
    readonly ejectedRatioMax: number
    readonly panicThreshold: number
  }
}

/** The resolved circuit breaker settings of one operation. */
export interface BreakerPolicy {
  readonly callsMin: number
  readonly failureRate: number
  readonly failureOrSlowRate: number
  readonly openMs: number
  readonly openMsMax: number
  readonly halfOpenMsMax: number
  /**
   * Maps an input to a key. Each key has its own circuit breaker. If `undefined`, all calls share
   * one.
   */
  readonly keyBy: ((input: never) => string) | undefined
}

/** The resolved settings for hedging: sending a query again before the first response arrives. */
export interface HedgePolicy {
  /**
   * The delay before hedging. If `undefined`, it is the `quantile` of recent latency, once there
   * are `samplesMin` samples.
   */
  readonly delayMs: number | undefined
  readonly quantile?: number
  readonly samplesMin?: number
  readonly ratioMax: number
  readonly burst: number
}

/** The resolved response cache settings of one query. */
export interface CachePolicy {
  readonly maxAgeMs: number
  readonly staleWhileRevalidateMs: number
  readonly staleIfErrorMs: number
  readonly entriesMax: number
  /** Returns an additional part of the cache key. If `undefined`, only the input is used. */
  readonly varyBy: (() => string) | undefined
}

/** The resolved policy of one operation on one edge. */
export interface ResolvedPolicy {
  readonly deadlineMs: number
  readonly attemptsMax: number
  readonly fallback: { readonly value: unknown } | undefined
  readonly breaker: BreakerPolicy | undefined
  readonly hedge: HedgePolicy | undefined
  readonly cache: CachePolicy | undefined
  readonly edge: EdgePolicy
  /** Where each non-default value was declared, by its path, such as `'breaker.openMs'`. */
  readonly declared: Readonly<Record<string, PolicySource>>
}

/** Limits on the calls of one edge that are in flight or queued, per process. */
export interface Concurrency {
  /** The maximum number of calls in flight, from 1 to 10,000. @defaultValue 64 */
  readonly perInstance?: number
  /** The maximum number of calls that wait for a free slot, from 0 to 10,000. @defaultValue 16 */
  readonly queue?: number
  /**
   * The maximum time in the queue. A call never waits for more than a tenth of its remaining
   * deadline.
   *
   * @defaultValue '50ms', or '250ms' if the edge has no `concurrency` option
   */
  readonly queueTimeout?: Duration
}

/**
 * Circuit breaker options. The circuit opens when at least `minCalls` calls completed in the last
 * 10 seconds and the fraction that failed reaches `failureRate`.
 */
export interface BreakerOption<Input = never> {
  /**
   * The minimum number of calls in the last 10 seconds before the circuit can open.
   *
   * @defaultValue 20
   */
  readonly minCalls?: number
  /**
   * The fraction of failed calls that opens the circuit: greater than 0 and at most 1.
   * @defaultValue 0.5
   */
  readonly failureRate?: number
  /**
   * How long the circuit stays open before it allows a trial call, with 20% jitter.
   *
   * @defaultValue '500ms'
   */
  readonly cooldown?: Duration
  /**
   * Maps an input to a key, such as its shard. Each key has its own circuit breaker, so one failing
   * shard does not block calls to the others.
   *
   * @defaultValue one circuit breaker for all calls
   */
  readonly keyBy?: (input: Input) => string
}

/** Response cache options for a query. */
export interface CacheOption {
  /** How long a cached response is fresh, which means that it is returned without a request. */
  readonly maxAge: Duration
  /**
   * How long after `maxAge` a stale response is still returned while it is refreshed in the
   * background.
   *
   * @defaultValue '10s'
   */
  readonly staleWhileRevalidate?: Duration
  /**
   * How long after `maxAge` a stale response is returned in place of a failure.
   *
   * @defaultValue '5m'
   */
  readonly staleIfError?: Duration
  /**
   * Returns anything other than the input that the response depends on, such as the current tenant.
   * It runs in the context of the call, and its result becomes part of the cache key.
   *
   * @defaultValue none, so calls with the same input share a cached response
   */
  readonly varyBy?: () => string
}

/** The declared options that apply to all operations of an edge. */
export interface EdgeDeclaration {
  readonly deadline?: Duration | undefined
  readonly firstAttemptTimeout?: Duration | undefined
  readonly preset?: Preset | undefined
  readonly concurrency?: number | Concurrency | undefined
  readonly criticality?: Criticality | undefined
}

/** The declared options of one operation. The public type, `OperationPolicy`, is stricter. */
export interface OperationDeclaration {
  readonly deadline?: Duration
  readonly retry?: { readonly maxAttempts?: number }
  readonly fallback?: unknown
  readonly breaker?: boolean | BreakerOption
  readonly hedge?: true | Duration
  readonly cache?: CacheOption
}

/** The default number of attempts for queries and for commands with an idempotency key. */
const ATTEMPTS_DEFAULT = 3

/** The upper bound of the `Attempts` type, for the run-time check. */
const ATTEMPTS_MAX = 5

/**
 * The highest concurrency limit. One process cannot use more, and an upstream cannot serve that
 * many for each caller.
 */
const IN_FLIGHT_MAX = 10_000

/** The edge-level policy from which each operation's policy is derived. */
export interface SharedPolicy {
  readonly edge: EdgePolicy
  readonly deadlineMs: number
  /** The preset's number of attempts for operations that are safe to retry. */
  readonly attempts: number | undefined
  readonly declared: Readonly<Record<string, PolicySource>>
}

const ENDPOINT_POLICY: EdgePolicy['endpoints'] = {
  // Large enough that a few callers do not leave most of a large fleet idle.
  endpointsMax: 100,
  decayMs: 10_000,
  penaltyMs: 5_000,
  slowStartMs: 10_000,
  failuresInARowMax: 5,
  callsMin: 10,
  successMin: 0.8,
  ejectMs: 1_000,
  ejectMsMax: 60_000,
  ejectedRatioMax: 0.5,
  panicThreshold: 0.5,
}

/** Resolves the edge-level options and records which of them were declared. */
export function resolveEdgePolicy(target: string, declaration: EdgeDeclaration): SharedPolicy {
  const { concurrency, preset, firstAttemptTimeout } = declaration
  if (preset !== undefined && !Object.hasOwn(presets, preset))
    throwInvalidEdge(
      target,
      `unknown preset '${preset}'. Valid values: ${Object.keys(presets).join(', ')}`,
    )
  const presetPolicy: PresetPolicy = preset === undefined ? {} : presets[preset]
  const { deadline = presetPolicy.deadline, criticality = presetPolicy.criticality } = declaration
  if (deadline === undefined)
    throwInvalidEdge(
      target,
      'no deadline is set. Set `deadline`, or use a preset that includes one',
    )
  const options =
    typeof concurrency === 'number' ? { perInstance: concurrency } : (concurrency ?? {})
  assertKnownOptions(`edge to '${target}': concurrency`, options, [
    'perInstance',
    'queue',
    'queueTimeout',
  ])
  // With an explicit limit, the queue is short so that excess calls are rejected promptly. Without
  // one, it is long enough for a burst of 256 calls (64 in flight and 192 queued).
  const usesDefaultLimit = concurrency === undefined
  const { perInstance = 64, queue = usesDefaultLimit ? 192 : 16, queueTimeout } = options
  assertIntegerInRange(target, 'concurrency', perInstance, { min: 1, max: IN_FLIGHT_MAX })
  assertIntegerInRange(target, 'concurrency.queue', queue, { min: 0, max: IN_FLIGHT_MAX })
  assertKnownCriticality(target, criticality)
  const edge: EdgePolicy = {
    criticality,
    firstAttemptMs: firstAttemptTimeout === undefined ? undefined : durationMs(firstAttemptTimeout),
    budget: { retriesMax: 10, callsPerRetry: 10, refillIntervalMs: 10_000 },
    bulkhead: {
      inFlightMax: perInstance,
      queueMax: queue,
      waitMsMax:
        queueTimeout === undefined ? (usesDefaultLimit ? 250 : 50) : durationMs(queueTimeout),
    },
    // As many calls may wait out a `Retry-After` as fit in the bulkhead queue, so that they all
    // find room there when the wait ends.
    retryAfter: { holdMsMax: 300_000, waitingMax: queue },
    endpoints: ENDPOINT_POLICY,
  }
  const edgePaths = {
    'edge.criticality': declaration.criticality,
    'edge.firstAttemptMs': firstAttemptTimeout,
    'edge.bulkhead.inFlightMax': options.perInstance,
    'edge.bulkhead.queueMax': options.queue,
    'edge.bulkhead.waitMsMax': queueTimeout,
    'edge.retryAfter.waitingMax': options.queue,
  }
  const presetPaths = {
    deadlineMs: presetPolicy.deadline,
    'edge.criticality': presetPolicy.criticality,
  }
  const paths = { deadlineMs: declaration.deadline, ...edgePaths }
  const declared = { ...recordSource(presetPaths, 'preset'), ...recordSource(paths, 'edge') }
  return { edge, deadlineMs: durationMs(deadline), attempts: presetPolicy.maxAttempts, declared }
}

function assertKnownCriticality(target: string, criticality: Criticality | undefined): void {
  if (criticality !== undefined && !CRITICALITIES.includes(criticality))
    throwInvalidEdge(
      target,
      `unknown criticality '${criticality}'. Valid values: ${CRITICALITIES.join(', ')}`,
    )
}

/**
 * Returns the limit on the first of several attempts, or `undefined` if it gets
 * `FIRST_ATTEMPT_RATIO` of the call's time. An external service has no limit unless the edge
 * declares one, because a retry goes to the same address and would not be faster (ADR 0065).
 */
export function firstAttemptLimitMs(
  { edge }: ResolvedPolicy,
  isExternal: boolean,
): number | undefined {
  return edge.firstAttemptMs ?? (isExternal ? Infinity : undefined)
}

/**
 * Resolves the policy of one operation.
 *
 * @throws HF_DECLARATION_INVALID if an option cannot be enforced.
 */
export function resolveOperationPolicy(
  operation: (Command | Query) & { readonly name: string },
  shared: SharedPolicy,
  declared: OperationDeclaration,
): ResolvedPolicy {
  const isIdempotent = operation.kind === 'query' || operation.keyed
  const { retry = {} } = declared
  if (typeof retry !== 'object' || retry === null || Array.isArray(retry))
    throwInvalidEdge(operation.name, 'retry must be an object, such as { maxAttempts: 2 }')
  assertKnownOptions(`edge to '${operation.name}': retry`, retry, ['maxAttempts'])
  const { maxAttempts = 1 } = retry
  // The types enforce both rules, but Node runs TypeScript without type-checking it.
  assertIntegerInRange(operation.name, 'retry.maxAttempts', maxAttempts, {
    min: 1,
    max: ATTEMPTS_MAX,
  })
  if (maxAttempts > 1 && !isIdempotent)
    throwInvalidEdge(
      operation.name,
      `retry.maxAttempts is ${maxAttempts}, but a retry could repeat the effect. Add an idempotencyKey to the command`,
    )
  const deadlineMs =
    declared.deadline === undefined ? shared.deadlineMs : durationMs(declared.deadline)
  if (deadlineMs < 1 || deadlineMs > shared.deadlineMs)
    throwInvalidEdge(
      operation.name,
      `the deadline is ${deadlineMs} ms, but must be at least 1 ms and cannot exceed the edge's deadline of ${shared.deadlineMs} ms`,
    )
  return {
    deadlineMs,
    attemptsMax: retry.maxAttempts ?? (isIdempotent ? (shared.attempts ?? ATTEMPTS_DEFAULT) : 1),
    fallback: 'fallback' in declared ? { value: declared.fallback } : undefined,
    breaker: resolveBreaker(operation.name, declared.breaker ?? true, deadlineMs),
    hedge: resolveHedge(operation.name, declared.hedge, deadlineMs),
    cache: resolveCache(operation.name, declared.cache),
    edge: shared.edge,
    declared: {
      ...shared.declared,
      ...recordSource({ attemptsMax: isIdempotent ? shared.attempts : undefined }, 'preset'),
      ...(deadlineMs < shared.deadlineMs ? { deadlineMs: 'operation' as const } : {}),
      ...recordSource(indexByPolicyPath(declared), 'operation'),
    },
  }
}

function resolveBreaker(
  name: string,
  declared: boolean | BreakerOption,
  deadlineMs: number,
): BreakerPolicy | undefined {
  if (declared === false) return undefined
  const options: BreakerOption = declared === true ? {} : declared
  assertKnownOptions(`edge to '${name}': breaker`, options, [
    'minCalls',
    'failureRate',
    'cooldown',
    'keyBy',
  ])
  const { minCalls = 20, failureRate = 0.5, cooldown = '500ms', keyBy } = options
  assertIntegerInRange(name, 'breaker.minCalls', minCalls, { min: 1, max: 100_000 })
  if (!(failureRate > 0 && failureRate <= 1))
    throwInvalidEdge(
      name,
      `breaker.failureRate is ${failureRate}, but must be greater than 0 and at most 1`,
    )
  const openMs = durationMs(cooldown)
  return {
    callsMin: minCalls,
    failureRate,
    // Slow successful calls open the circuit only when almost every call is slow or fails.
    failureOrSlowRate: Math.max(failureRate, 0.8),
    openMs,
    // The open time does not grow. Two trial calls per second are a negligible load, whereas
    // doubling the time kept callers blocked for five seconds after the upstream had recovered
    // (experiment N11 in `test/dev/papers/metastable.ts`).
    openMsMax: openMs,
    // A trial call that is still within its deadline has not failed.
    halfOpenMsMax: Math.max(10_000, deadlineMs),
    keyBy,
  }
}

function resolveHedge(
  name: string,
  declared: true | Duration | undefined,
  deadlineMs: number,
): HedgePolicy | undefined {
  if (declared === undefined) return undefined
  const delayMs = declared === true ? undefined : durationMs(declared)
  if (delayMs !== undefined && delayMs >= deadlineMs)
    throwInvalidEdge(name, `hedge is '${String(declared)}', but must be shorter than the deadline`)
  const limits = { ratioMax: 0.05, burst: 30 }
  return delayMs === undefined
    ? { delayMs, quantile: 0.95, samplesMin: 100, ...limits }
    : { delayMs, ...limits }
}

function resolveCache(name: string, declared: CacheOption | undefined): CachePolicy | undefined {
  if (declared === undefined) return undefined
  assertKnownOptions(`edge to '${name}': cache`, declared, [
    'maxAge',
    'staleWhileRevalidate',
    'staleIfError',
    'varyBy',
  ])
  const { maxAge, staleWhileRevalidate = '10s', staleIfError = '5m' } = declared
  return {
    maxAgeMs: durationMs(maxAge),
    staleWhileRevalidateMs: durationMs(staleWhileRevalidate),
    staleIfErrorMs: durationMs(staleIfError),
    entriesMax: 1_000,
    varyBy: declared.varyBy,
  }
}

/** Returns the declared options, keyed by the path of the policy value that each one sets. */
function indexByPolicyPath(declared: OperationDeclaration): Readonly<Record<string, unknown>> {
  const { breaker, cache } = declared
  const { minCalls, failureRate, cooldown, keyBy }: BreakerOption =
    typeof breaker === 'object' ? breaker : {}
  return {
    attemptsMax: declared.retry?.maxAttempts,
    fallback: 'fallback' in declared ? true : undefined,
    breaker: breaker === false ? true : undefined,
    'breaker.callsMin': minCalls,
    'breaker.failureRate': failureRate,
    'breaker.openMs': cooldown,
    'breaker.keyBy': keyBy,
    'hedge.delayMs': declared.hedge,
    'cache.maxAgeMs': cache?.maxAge,
    'cache.staleWhileRevalidateMs': cache?.staleWhileRevalidate,
    'cache.staleIfErrorMs': cache?.staleIfError,
    'cache.varyBy': cache?.varyBy,
  }
}

function recordSource(
  paths: Readonly<Record<string, unknown>>,
  source: PolicySource,
): Readonly<Record<string, PolicySource>> {
  const declared = Object.keys(paths).filter((path) => paths[path] !== undefined)
  return Object.fromEntries(declared.map((path) => [path, source]))
}

function assertIntegerInRange(
  where: string,
  option: string,
  value: number,
  { min, max }: { readonly min: number; readonly max: number },
): void {
  if (Number.isInteger(value) && value >= min && value <= max) return
  throwInvalidEdge(where, `${option} must be an integer from ${min} to ${max}, but is ${value}`)
}

/** Throws `HF_DECLARATION_INVALID` for an invalid edge declaration. */
export function throwInvalidEdge(where: string, detail: string): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', { detail: `edge to '${where}': ${detail}` })
}
