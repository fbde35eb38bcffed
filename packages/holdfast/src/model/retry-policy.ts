/**
 * The limits of durable retries, which workflows and jobs share.
 */
import type { Duration } from '../base/time/index.ts'
import { assertKnownOptions, assertPositiveInteger, optionMs } from './options.ts'

/** A `retry` option with the defaults applied. */
export interface RetryPolicy {
  readonly maxAttempts: number
  readonly maxDelayMs: number
  readonly maxDurationMs: number
  /** If set, the exact delay after each failure. */
  readonly delaysMs?: readonly number[]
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
  return {
    maxAttempts: maxAttempts ?? defaults.maxAttempts,
    maxDelayMs:
      maxDelay === undefined ? defaults.maxDelayMs : optionMs(where, 'retry.maxDelay', maxDelay),
    maxDurationMs:
      maxDuration === undefined
        ? defaults.maxDurationMs
        : optionMs(where, 'retry.maxDuration', maxDuration),
  }
}
