/**
 * The limits of durable retries, which all kinds of work share.
 */
import type { Duration } from '../base/time/duration.ts'
import { assertKnownOptions, assertPositiveInteger, optionMs } from './options.ts'

/** A `retry` option with the defaults applied. */
export interface RetryPolicy {
  readonly maxAttempts: number
  readonly maxDelayMs: number
  readonly maxDurationMs: number
  /** If set, the exact delay after each failure. */
  readonly delaysMs?: readonly number[]
}

/** The delay after the first failure, which doubles with each further one. */
export const FIRST_RETRY_MS = 1_000

/** Returns the sum of the delays between all attempts, before jitter shortens them. */
export function totalDelayMs({ maxAttempts, maxDelayMs, delaysMs }: RetryPolicy): number {
  if (delaysMs !== undefined) return delaysMs.reduce((sum, ms) => sum + ms, 0)
  const delays = maxAttempts - 1
  const doubling = Math.min(delays, Math.max(0, Math.ceil(Math.log2(maxDelayMs / FIRST_RETRY_MS))))
  return FIRST_RETRY_MS * (2 ** doubling - 1) + (delays - doubling) * maxDelayMs
}

/** Applies `retry` on top of `defaults`. */
export function resolveRetry(
  where: string,
  defaults: RetryPolicy,
  retry: { maxAttempts?: number; maxDelay?: Duration; maxDuration?: Duration } = {},
): RetryPolicy {
  assertKnownOptions(`${where}: retry`, retry, ['maxAttempts', 'maxDelay', 'maxDuration'])
  const { maxAttempts, maxDelay, maxDuration } = retry
  if (maxAttempts !== undefined) assertPositiveInteger(where, 'retry.maxAttempts', maxAttempts)
  const policy = {
    maxAttempts: maxAttempts ?? defaults.maxAttempts,
    maxDelayMs:
      maxDelay === undefined ? defaults.maxDelayMs : optionMs(where, 'retry.maxDelay', maxDelay),
    maxDurationMs:
      maxDuration === undefined
        ? defaults.maxDurationMs
        : optionMs(where, 'retry.maxDuration', maxDuration),
  }
  if (maxAttempts === undefined || maxDuration !== undefined) return policy
  // The default duration must not cut off attempts that were asked for. The factor leaves time for them to run.
  return { ...policy, maxDurationMs: Math.max(policy.maxDurationMs, 2 * totalDelayMs(policy)) }
}
