/**
 * The options of work that runs on the queue (`docs/library/work-queue.md`).
 */
import type { Duration } from '../base/time/duration.ts'
import {
  assertCount,
  assertKnownOptions,
  invalidDeclaration,
  optionMs,
  waitOptionMs,
} from './options.ts'
import { resolveRetry, type RetryPolicy } from './retry-policy.ts'

/** Limits across all instances, from 1 to 10,000. The shards of a service divide `max` evenly. */
export interface QueueLimit {
  /** For all items with this name. @defaultValue no limit */
  readonly max?: number | undefined
  /** For each `key`, or without one for each account. @defaultValue no limit */
  readonly maxPerKey?: number | undefined
}

/** How many attempts start in any period of the length `per`. */
export interface RateOptions extends QueueLimit {
  readonly per: Duration
}

/** A rate, after it has been checked. */
export interface Rate extends QueueLimit {
  readonly perMs: number
  /** The name under which it is shared. Without one, it belongs to the items with one name. */
  readonly quota?: string | undefined
}

/** A rate that several jobs and steps share. `quota` creates it. */
export interface Quota extends Rate {
  readonly quota: string
}

/** The `retry` option. It has a name so that compiler errors show it. */
type Retry =
  | readonly Duration[]
  | {
      /**
       * The number of attempts that may fail. With 1, a job or a step starts at most once: if it is interrupted,
       * it waits for an operator.
       *
       * @defaultValue 34
       */
      readonly maxAttempts?: number
      /** @defaultValue '1h' */
      readonly maxDelay?: Duration
      /**
       * How long retries go on without a new checkpoint, including `retryAfter`.
       *
       * @defaultValue '7d', or longer if the given `maxAttempts` needs that
       */
      readonly maxDuration?: Duration
    }

/** The `concurrency` option. */
interface QueueConcurrency extends QueueLimit {
  /** For each process and shard, from 1 to 1,000. @defaultValue the worker's `concurrency` if given, or else 20 */
  readonly perInstance?: number
}

/** The retries and limits of the items with one name. */
export interface QueueOptions {
  /**
   * By default the delay starts at 1 second and doubles, with jitter, and the delays add up to at most 23 hours.
   * A list such as `['1m', '10m', '1h']` gives the exact delay before each retry.
   */
  readonly retry?: Retry
  /**
   * How many attempts run at once. A number is `perInstance`. A tenant or a user gets three quarters of what the
   * others leave of `max` and of `perInstance`.
   */
  readonly concurrency?: number | QueueConcurrency
  /** How many attempts start in any period of the length `per`, or a shared `quota`. @defaultValue no limit */
  readonly rate?: RateOptions | Quota
  /**
   * A circuit breaker for each key, which all instances share. After `failures` failed attempts in a row
   * (1 to 10,000), the key gets one attempt per `cooldown` until one succeeds.
   *
   * @defaultValue none
   */
  readonly breaker?: { readonly failures: number; readonly cooldown: Duration }
}

/** The limits of `QueueOptions`, after they have been checked. */
export interface QueueLimits {
  readonly concurrency: QueueLimit & { readonly perInstance?: number | undefined }
  readonly rate?: Rate | undefined
  readonly breaker?: { readonly failures: number; readonly cooldownMs: number } | undefined
  /** Set if the items of an account run together. */
  readonly batch?: { readonly maxSize: number; readonly maxWaitMs: number | undefined } | undefined
  /** Set if the items of a key run strictly one after another. */
  readonly isOrdered?: true | undefined
}

/** At most `max` attempts (1 to 10,000) start in any period of the length `per`. */
export interface KeyRate {
  readonly max: number
  readonly per: Duration
}

const LIMIT_MAX = 10_000
const PER_INSTANCE_MAX = 1_000

/** The policy without a `retry` option. Its delays end within the 24 hours for which vendors keep idempotency keys. */
export const RETRY_DEFAULT: RetryPolicy = {
  maxAttempts: 34,
  maxDelayMs: 3_600_000,
  maxDurationMs: 7 * 86_400_000,
}

/** Checks the options, and applies the defaults. @throws HF_DECLARATION_INVALID */
export function resolveQueueOptions(
  where: string,
  options: QueueOptions,
): Omit<QueueLimits, 'batch' | 'isOrdered'> & { readonly retry: RetryPolicy } {
  const { retry, concurrency: given = {}, rate, breaker } = options
  const concurrency = typeof given === 'number' ? { perInstance: given } : given
  for (const [name, value] of Object.entries({ concurrency, rate, breaker }))
    if (value !== undefined && Object(value) !== value)
      throw invalidDeclaration(
        where,
        `${name} must be ${name === 'concurrency' ? 'a number or ' : ''}an object`,
      )
  const { perInstance } = concurrency
  if (perInstance !== undefined)
    assertCount(where, 'concurrency.perInstance', perInstance, PER_INSTANCE_MAX)
  if (breaker !== undefined) {
    assertKnownOptions(`${where}: breaker`, breaker, ['failures', 'cooldown'])
    assertCount(where, 'breaker.failures', breaker.failures, LIMIT_MAX)
  }
  return {
    retry: resolveQueueRetry(where, retry),
    concurrency: {
      ...checkLimit(`${where}: concurrency`, concurrency, 'perInstance'),
      perInstance,
    },
    rate: rate && (isQuota(rate) ? rate : resolveRate(where, rate)),
    breaker: breaker && {
      failures: breaker.failures,
      cooldownMs: optionMs(where, 'breaker.cooldown', breaker.cooldown),
    },
  }
}

/** True for a result of `quota`. */
export function isQuota(value: unknown): value is Quota {
  return typeof Object(value).quota === 'string'
}

/** Checks the limits and the period of a rate. @throws HF_DECLARATION_INVALID */
export function resolveRate(where: string, rate: RateOptions): Rate {
  const limit = checkLimit(`${where}: rate`, rate, 'per')
  const perMs = optionMs(where, 'rate.per', rate.per)
  if ((limit.max ?? limit.maxPerKey) === undefined)
    throw invalidDeclaration(where, 'rate needs `max` or `maxPerKey`')
  return { ...limit, perMs }
}

/** Checks a `retry` option, and applies the defaults. @throws HF_DECLARATION_INVALID */
export function resolveQueueRetry(where: string, retry: QueueOptions['retry'] = {}): RetryPolicy {
  if (typeof retry !== 'object' || retry === null)
    throw invalidDeclaration(where, 'retry must be a list of delays or an object')
  return 'length' in retry ? fromDelays(where, retry) : resolveRetry(where, RETRY_DEFAULT, retry)
}

/** Checks the rate of one key. @throws HF_DECLARATION_INVALID */
export function resolveKeyRate(
  where: string,
  rate: KeyRate,
): { readonly max: number; readonly perMs: number } {
  if (typeof rate !== 'object')
    throw invalidDeclaration(where, 'the rate must be { max, per } or null')
  assertKnownOptions(where, rate, ['max', 'per'])
  assertCount(where, 'max', rate.max, LIMIT_MAX)
  return { max: rate.max, perMs: optionMs(where, 'per', rate.per) }
}

function fromDelays(where: string, delays: readonly Duration[]): RetryPolicy {
  const delaysMs = delays.map((delay, index) => waitOptionMs(where, `retry[${index}]`, delay))
  const maxDurationMs = delaysMs.reduce((sum, ms) => sum + ms, RETRY_DEFAULT.maxDurationMs)
  return { ...RETRY_DEFAULT, maxAttempts: delaysMs.length + 1, maxDurationMs, delaysMs }
}

function checkLimit(where: string, limit: QueueLimit, otherOption: string): QueueLimit {
  assertKnownOptions(where, limit, ['max', 'maxPerKey', otherOption])
  const { max, maxPerKey } = limit
  if (max !== undefined) assertCount(where, 'max', max, LIMIT_MAX)
  if (maxPerKey !== undefined) assertCount(where, 'maxPerKey', maxPerKey, LIMIT_MAX)
  return { max, maxPerKey }
}

/** Checks the name of a job, a workflow or a schedule. */
export function findNameProblem(name: unknown): string | undefined {
  if (typeof name === 'string' && /^[A-Za-z\d][\w.:/-]{0,99}$/.test(name)) return undefined
  return 'the name must start with a letter or a digit, and have at most 100 letters, digits and characters from _ - . : /'
}
