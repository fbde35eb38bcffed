/**
 * Human-readable durations: a number followed by a unit, checked at compile time, or a `Temporal.Duration`.
 */
import { HoldfastError } from '../errors/error.ts'
import { type TemporalValue, temporalTypeOf } from './temporal.ts'

/**
 * A duration such as `'800ms'`, `'3s'`, `'10m'`, `'24h'` or `'7d'`, or a `Temporal.Duration` without months and
 * years. A day is 24 hours, and a week is 7 days. A number without a unit does not compile.
 */
export type Duration = DurationText | TemporalValue<'Duration'>

/** A number and its unit. */
export type DurationText = `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

/** The length of each unit of a duration. */
export const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

const LARGE_UNITS = ['d', 'h', 'm', 's'] as const

/** One year, the longest retention of idempotency keys. No option accepts a longer duration. */
const DURATION_MS_MAX = 366 * 86_400_000

/**
 * Converts a duration to milliseconds.
 *
 * @throws HF_DECLARATION_INVALID unless it is a positive decimal number with a unit, and at most
 *   366 days. A `Temporal.Duration` must have no months or years.
 */
export function durationMs(duration: Duration): number {
  const ms = isTemporalDuration(duration)
    ? temporalDurationMs(duration, invalidUnit)
    : parseMs(duration)
  if (ms > 0 && ms <= DURATION_MS_MAX) return ms
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `Invalid duration '${String(duration)}'. Use a positive duration of at most 366 days, such as '800ms' or '3s'.`,
    fix: 'Write a number above zero and one of the units ms, s, m, h and d, without a space.',
  })
}

function parseMs(text: DurationText): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? []
  return Number(amount) * (MS_PER_UNIT[unit ?? ''] ?? Number.NaN)
}

function invalidUnit(detail: string): HoldfastError {
  const fix = 'Write the duration in weeks, days or smaller units.'
  return new HoldfastError('HF_DECLARATION_INVALID', { detail, fix })
}

/** True for a `Temporal.Duration` of any realm. */
export function isTemporalDuration(value: unknown): value is TemporalValue<'Duration'> {
  return temporalTypeOf(value) === 'Duration'
}

/** Converts a `Temporal.Duration` of any sign. @throws the result of `toError` if it has months or years. */
export function temporalDurationMs(
  duration: TemporalValue<'Duration'>,
  toError: (detail: string) => Error,
): number {
  // The tag identifies the class.
  const given = duration as Temporal.Duration
  if (given.years !== 0 || given.months !== 0)
    throw toError(
      `the duration ${given.toJSON()} has months or years, whose length varies. Use days for a fixed length. ` +
        'To follow the calendar, pass a time such as zonedDateTime.add({ months: 1 }), or give a schedule a `cron`',
    )
  const hours = (given.weeks * 7 + given.days) * 24 + given.hours
  const seconds = (hours * 60 + given.minutes) * 60 + given.seconds
  return seconds * 1_000 + given.milliseconds + given.microseconds / 1e3 + given.nanoseconds / 1e6
}

/**
 * Returns a duration as text, for a place that stores, compares or prints it. A `Temporal.Duration` gets the largest
 * unit that divides it.
 *
 * @throws HF_DECLARATION_INVALID if a `Temporal.Duration` has months or years.
 */
export function toDurationText(duration: Duration): DurationText {
  if (!isTemporalDuration(duration)) return duration
  const ms = temporalDurationMs(duration, invalidUnit)
  const unit = LARGE_UNITS.find((each) => ms % (MS_PER_UNIT[each] ?? NaN) === 0) ?? 'ms'
  return `${ms / (MS_PER_UNIT[unit] ?? NaN)}${unit}`
}
