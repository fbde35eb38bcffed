/**
 * How the function of a job, a step or a subscription ends its attempt without succeeding or throwing.
 */
import type { Delay } from '../base/time/delay.ts'

/** The value of `fail`, `retryAfter` or a job's `complete`. The function must return it. */
export interface AttemptEnding {
  readonly '~ending': true
}

/** The options of `fail` and `w.abort`. */
export interface FailOptions {
  /**
   * Declares that no attempt has had an effect, not even an earlier one that has thrown. Pass it only if the
   * provider has said so, as with a decline that it keeps under the idempotency key.
   *
   * @defaultValue false
   */
  readonly final?: boolean | undefined
}

/** In a transaction step, an event's handler and the callback of `complete`, both roll the transaction back. */
export interface EndingContext {
  /**
   * Return this to fail without further attempts, as after a provider's status 400. A job becomes `failed`,
   * a step throws `StepFailed` in its workflow, and an event becomes a dead letter. The reason is a text, or an
   * error that you have caught, whose stack is then kept.
   *
   * A text also declares that this attempt has had no effect. An error declares nothing, so the outcome is unknown.
   */
  readonly fail: (reason: unknown, options?: FailOptions) => AttemptEnding
  /**
   * Return this to run again after a duration or at a time, but no sooner than in one second. A number means
   * milliseconds, so multiply the seconds of a `Retry-After` header by 1,000. It does not count toward
   * `retry.maxAttempts`, even if that is 1, but toward `retry.maxDuration`.
   *
   * @throws RangeError if the delay is invalid.
   */
  readonly retryAfter: (delay: Delay) => AttemptEnding
}
