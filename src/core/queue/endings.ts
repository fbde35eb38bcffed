/**
 * Implements `fail` and `retryAfter` for jobs, steps and subscriptions.
 *
 * The value that they return is an error, which `Endings.accept` throws once the function has returned it.
 * It then takes the path of any other error: it rolls back an open transaction, and `classifyError` reads its code.
 */
import { types } from 'node:util'
import { HoldfastError } from '../base/errors/error.ts'
import { isError } from '../base/errors/is-error.ts'
import { type DueTime, toDueTime } from '../base/time/delay.ts'
import type { AttemptEnding, EndingContext, FailOptions } from '../model/attempt-ending.ts'
import { describeError } from '../runtime/background/stored-values.ts'

/** The value of `fail`. */
export class FailRequest extends HoldfastError implements AttemptEnding {
  readonly '~ending' = true
  /** True if it says that no attempt has had an effect. */
  readonly isFinal: boolean
  /** True if it says that this attempt has had none. An error that was caught does not (`unanswered.ts`). */
  readonly isConclusive: boolean

  constructor(reason: unknown, options: FailOptions | undefined) {
    const cause = isError(reason) ? reason : undefined
    super('HF_FAIL_REQUESTED', { detail: describeError(reason), cause })
    this.isFinal = options?.final === true
    this.isConclusive = this.isFinal || Object(reason) !== reason
  }
}

/** Work that uses no attempt waits at least this long, whatever it asks for (free-retries-are-spaced). */
export const RETRY_AFTER_MS_MIN = 1_000

/** The value of `retryAfter`. */
export class RetryRequest extends HoldfastError implements AttemptEnding {
  readonly '~ending' = true
  readonly due: DueTime

  constructor(due: DueTime) {
    super('HF_RETRY_REQUESTED', { detail: 'it has returned `retryAfter`' })
    this.due = due
  }

  /** Returns the milliseconds from `nowMs`, which counts from the Unix epoch, until the next attempt. */
  delayMs(nowMs: number): number {
    return Math.max(RETRY_AFTER_MS_MIN, this.due.inMs ?? this.due.atMs - nowMs)
  }
}

/** Remembers the ending that a function has created, in order to notice if the function does not return it. */
export class Endings {
  /** The first ending since the last `accept`. A later one must not hide that this one was dropped. */
  created: AttemptEnding | undefined

  /** The members for the function's context. */
  get context(): EndingContext {
    return {
      fail: (reason, options) => this.add(new FailRequest(reason, options)),
      retryAfter: (delay) => this.add(new RetryRequest(toDueTime(delay, invalidDelay(delay)))),
    }
  }

  add(ending: AttemptEnding): AttemptEnding {
    this.created ??= ending
    return ending
  }

  /**
   * Checks what the function has returned, and passes it on.
   *
   * @throws the value of `fail` or `retryAfter`; HF_ENDING_NOT_RETURNED
   */
  accept<T>(returned: T): T {
    const { created } = this
    this.created = undefined
    if (created !== undefined && created !== returned) throw notReturnedError()
    if (returned instanceof FailRequest || returned instanceof RetryRequest) throw returned
    return returned
  }
}

/** Returns the error for a function that has created an ending without returning it. */
export function notReturnedError(): HoldfastError {
  return new HoldfastError('HF_ENDING_NOT_RETURNED', {
    detail:
      'it must return the value of `complete`, `fail` or `retryAfter`, as in `return complete(...)`',
  })
}

const HEADER_ADVICE =
  'A `Retry-After` header can be missing, and otherwise holds seconds or a date. ' +
  'Pass `Number(header) * 1000` for seconds, and `new Date(header)` for a date'

/** A delay that is not an object usually comes from a header, so its error also explains that. */
function invalidDelay(delay: unknown): (detail: string) => Error {
  return (detail) => {
    if (typeof delay === 'object' && delay !== null && !types.isDate(delay))
      return new RangeError(`retryAfter: ${detail}`)
    const given = typeof delay === 'string' ? `'${delay.slice(0, 40)}'` : String(delay)
    return new RangeError(`retryAfter: ${detail}. It has received ${given}. ${HEADER_ADVICE}`)
  }
}
