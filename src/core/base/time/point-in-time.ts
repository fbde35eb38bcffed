/**
 * The one reader of the points in time that people pass to options and commands.
 */
import { types } from 'node:util'
import { isTemporal, type TemporalValue, temporalTypeOf } from './temporal.ts'

/**
 * A `Date`, a `Temporal.Instant`, a `Temporal.ZonedDateTime`, or ISO 8601 with an offset or a zone, such as
 * `'2027-01-31T09:00Z'`. Holdfast uses it to the millisecond.
 */
export type PointInTime =
  | Date
  | TemporalValue<'Instant' | 'ZonedDateTime'>
  | `${number}-${number}-${number}${'T' | ' '}${string}`

const EXAMPLE =
  'such as 2027-01-31T09:00Z, 2027-01-31T09:00+01:00 or 2027-01-31T09:00[Europe/Berlin]'

/** Also true for a date without a time zone, which `toEpochMs` rejects with the reason. */
export function isPointInTime(value: unknown): value is PointInTime {
  if (typeof value === 'string') return /^\s*\d{4}-\d\d-/.test(value)
  return types.isDate(value) || (isTemporal(value) && temporalTypeOf(value) !== 'Duration')
}

/**
 * Converts a point in time to milliseconds since the Unix epoch. Returns `NaN` for an invalid `Date`, and for any
 * other value that is not text.
 *
 * @param rounding - A time at which something is due is rounded up, so that it does not happen early.
 * @throws the result of `toError` for invalid text, and for a value without a time zone.
 */
export function toEpochMs(
  given: unknown,
  toError: (detail: string) => Error,
  rounding: 'floor' | 'ceil' = 'floor',
): number {
  if (types.isDate(given)) return given.getTime()
  const time = typeof given === 'string' ? parseTime(given, toError) : given
  const type = temporalTypeOf(time)
  if (type === undefined || type === 'Duration') return NaN
  if (type !== 'Instant' && type !== 'ZonedDateTime')
    throw toError(
      `a Temporal.${type} is not a point in time, because it has no time zone. ` +
        'Pass a Temporal.ZonedDateTime or a Temporal.Instant, as in date.toZonedDateTime(timeZone)',
    )
  // Both types have these fields.
  const { epochMilliseconds, epochNanoseconds } = time as Temporal.Instant
  const isBetween = epochNanoseconds % 1_000_000n !== 0n
  return rounding === 'ceil' && isBetween ? epochMilliseconds + 1 : epochMilliseconds
}

function parseTime(typed: string, toError: (detail: string) => Error): TemporalValue {
  const { Instant, ZonedDateTime } = Temporal
  const invalid = (problem: string): Error => toError(`'${typed.slice(0, 60)}' ${problem}`)
  // Logs and SQL clients print ` UTC`, or a space before the offset.
  const text = typed
    .trim()
    .replace(/ ?(?:UTC|GMT)$/i, 'Z')
    .replace(/ (?=[+-]\d)/, '')
  if (/^\d{4}-\d\d-\d\d(?:[T ][\d:.]+)?$/i.test(text))
    throw invalid(`has no time zone. Write a time with an offset or a zone, ${EXAMPLE}`)
  if (!/^[+-]?\d{4}/.test(text)) throw invalid(`is not a valid time. Write ISO 8601, ${EXAMPLE}`)
  try {
    // A local time that daylight saving time skips or repeats is refused, unless its offset decides.
    return text.endsWith(']')
      ? ZonedDateTime.from(text, { disambiguation: 'reject' })
      : Instant.from(text)
  } catch (error) {
    const reason = String(error).replaceAll(/^\w+: (?:Temporal error: )?|\.$/g, '')
    throw invalid(`is not a valid time (${reason}). Write one that exists, ${EXAMPLE}`)
  }
}
