/**
 * The time until work is due. Unlike a duration in a declaration, a delay is often computed from
 * data, so it can be years long or already over.
 */
import { type Duration, signedDurationMs } from './duration.ts'
import { isPointInTime, type PointInTime, toEpochMs } from './point-in-time.ts'

/**
 * A duration such as `'30s'` or `'730d'`, any number of milliseconds, or a time by the database's clock.
 * Zero, a negative delay and a time in the past mean now. The limits are 1,000 years and the year 9999.
 */
export type Delay = Duration | PointInTime

/** Milliseconds from now, or since the Unix epoch, by the database's clock. */
export type DueTime =
  | { readonly inMs: number; readonly atMs?: never }
  | { readonly atMs: number; readonly inMs?: never }

const DELAY_MS_MAX = 1_000 * 366 * 86_400_000

/** The end of the year 9999, which is the last that RFC 3339 can express. */
const TIME_MS_MAX = 253_402_300_799_999

/** As a delay this is 31 years, and as a timestamp the year 2001. A larger number almost certainly comes from `Date.now()`. */
const TIMESTAMP_MS_MIN = 1e12

/** Checks a delay. @throws the result of `toError` if it is invalid. */
export function toDueTime(delay: Delay, toError: (detail: string) => Error): DueTime {
  const invalid = (problem: string): Error => toError(`the delay is invalid: ${problem}`)
  if (isPointInTime(delay)) {
    const atMs = toEpochMs(delay, invalid, 'ceil')
    if (atMs <= TIME_MS_MAX) return { atMs: Math.max(atMs, 0) }
    throw toError('a delay must end at a valid date before the year 10000')
  }
  if (typeof delay === 'number' && Number.isFinite(delay) && delay >= TIMESTAMP_MS_MIN)
    throw toError(`a delay of ${delay} milliseconds looks like a timestamp. Pass a Date instead`)
  const ms = signedDurationMs(delay, invalid)
  if (ms <= DELAY_MS_MAX) return { inMs: Math.max(ms, 0) }
  throw toError('a delay must be a valid number, and at most 1,000 years')
}
