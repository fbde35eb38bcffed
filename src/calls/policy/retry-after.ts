/**
 * Holds all calls on an edge until the callee's `Retry-After` has elapsed.
 *
 * A 429 with `Retry-After` applies to the caller, not to a single request. If only the rejected
 * call waited, the following calls would also be rejected and would keep the callee busy. Calls
 * with enough time left wait for the hold to end, and the others fail immediately.
 *
 * Invariants:
 *   calls-wait-out-the-hold: No call proceeds until every `Retry-After`, capped at `holdMsMax`, has elapsed.
 *   holds-never-shorten: A later, shorter `Retry-After` does not shorten an existing hold.
 *   hold-fits-deadline-or-rejects: A call either finishes waiting before its deadline or is rejected immediately.
 *   held-calls-are-bounded: At most `waitingMax` calls wait, and each calls `leave` exactly once.
 *
 * A call must check again after waiting, because the hold may have been extended. Waits have
 * jitter, like retries, so that the calls do not all resume at the same time.
 *
 * Source: RFC 9110, section 10.2.3, and RFC 6585, section 4.
 *
 * Rejected alternative: adaptive throttling based on the rejection rate (Google SRE book), which
 * estimates what this callee has stated explicitly.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { jitterRetryAfterMs } from './backoff.ts'
import type { RandomSource } from '../../core/base/async/jitter.ts'

/** Options for `RetryAfterHold`. */
export interface RetryAfterHoldOptions {
  /** The longest that one `Retry-After` can hold the edge, in ms. */
  readonly holdMsMax: number
  /** The maximum number of waiting calls. */
  readonly waitingMax: number
}

/** The `Retry-After` state of one edge in one process. */
export class RetryAfterHold {
  readonly #options: RetryAfterHoldOptions
  #untilMs = Number.NEGATIVE_INFINITY
  #waiting = 0

  constructor(options: RetryAfterHoldOptions) {
    this.#options = options
  }

  /** Starts or extends the hold after a response with `Retry-After`. */
  hold({ retryAfterMs, nowMs }: { readonly retryAfterMs: number; readonly nowMs: number }): void {
    const heldMs = Math.min(retryAfterMs, this.#options.holdMsMax)
    this.#untilMs = Math.max(this.#untilMs, nowMs + heldMs)
  }

  /** Returns the remaining duration of the hold in ms, or 0 if there is none. */
  remainingMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  /** Returns the number of waiting calls. */
  waiting(): number {
    return this.#waiting
  }

  /**
   * Registers a waiting call and returns its wait in ms. Call `leave` once afterward. Returns
   * `undefined` if the wait would exceed the deadline or too many calls are waiting.
   */
  tryWait(
    { nowMs, remainingMs }: { readonly nowMs: number; readonly remainingMs: number },
    random: RandomSource,
  ): number | undefined {
    const waitMs = jitterRetryAfterMs({ afterMs: this.remainingMs(nowMs), roll: random() })
    if (waitMs >= remainingMs || this.#waiting >= this.#options.waitingMax) return undefined
    this.#waiting += 1
    return waitMs
  }

  /** Unregisters a waiting call. */
  leave(): void {
    assert(this.#waiting > 0, 'held-calls-are-bounded: leave() was called, but no call is waiting')
    this.#waiting -= 1
  }
}
