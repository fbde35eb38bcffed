/**
 * How the function of a job, a step or a subscription ends its attempt without succeeding or throwing.
 */
import type { Delay } from '../base/time/delay.ts'

/** The value of `fail`, `retryAfter` or a job's `complete`. The function must return it. */
export interface AttemptEnding {
  readonly '~ending': true
}

/** In a transaction step, an event's handler and the callback of `complete`, both roll the transaction back. */
export interface EndingContext {
  /**
   * Return this to fail without further attempts, as after a provider's status 400. A job becomes `failed`,
   * a step throws `StepFailed` in its workflow, and an event becomes a dead letter. The reason is a text, or an
   * error that you have caught, whose stack is then kept.
   *
   * In a pivot, or with `maxAttempts: 1`, it also declares that nothing has happened, so that compensations and
   * `onFailed` run. Do not return it there for a timeout or a lost connection.
   */
  readonly fail: (reason: unknown) => AttemptEnding
  /**
   * Return this to run again after a duration or at a time, but no sooner than in one second. A number means
   * milliseconds, so multiply the seconds of a `Retry-After` header by 1,000. It does not count toward
   * `retry.maxAttempts`, even if that is 1, but toward `retry.maxDuration`.
   *
   * @throws RangeError if the delay is invalid.
   */
  readonly retryAfter: (delay: Delay) => AttemptEnding
}
