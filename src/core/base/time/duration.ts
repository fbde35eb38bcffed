/**
 * The one reader of durations, for options, delays, environment variables and the arguments of commands.
 *
 * `Temporal` reads ISO 8601. The libraries for text such as `1h30m` skip what they do not understand, and give a month
 * a length, so this module reads that text itself.
 */
import { HoldfastError } from '../errors/error.ts'
import { type TemporalValue, temporalTypeOf } from './temporal.ts'

/**
 * Text such as `'30s'`, `'5 minutes'`, `'1h30m'` or `'PT5M'`, a `Temporal.Duration`, or a number of milliseconds.
 * A day is 24 hours, and a week is 7 days. Months and years are refused, and so is a number that could be meant as
 * seconds, such as 30 or 3600.
 */
export type Duration = DurationText | TemporalValue<'Duration'> | number

/** One or more numbers with their units, or ISO 8601. For the compiler, a number can have spaces around it. */
export type DurationText =
  | `${number}${Unit}`
  | `${number}${Unit}${number}${string}`
  | `${'P' | 'PT'}${number}${string}`

type Unit = (typeof UNITS)[number]['names'][number]

const DAY_MS = 86_400_000

const UNITS = [
  { ms: 604_800_000, names: ['w', 'week', 'weeks'] },
  { ms: 86_400_000, names: ['d', 'day', 'days'] },
  { ms: 3_600_000, names: ['h', 'hr', 'hrs', 'hour', 'hours'] },
  { ms: 60_000, names: ['m', 'min', 'mins', 'minute', 'minutes'] },
  { ms: 1_000, names: ['s', 'sec', 'secs', 'second', 'seconds'] },
  { ms: 1, names: ['ms', 'millisecond', 'milliseconds'] },
] as const

const MS_PER_UNIT = new Map<string, number>(
  UNITS.flatMap(({ ms, names }) => names.map((name) => [name, ms] as const)),
)

/** An amount and its unit. A computed amount can have an exponent. */
const PART = /((?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)\s*([a-z]*)\s*/giy

const CALENDAR_UNIT = /^(?:mon?s?|months?|y|yrs?|years?)$/i

const HAS_CALENDAR_UNIT =
  'it has months or years, whose length varies. Use days for a fixed length. ' +
  'To follow the calendar, pass a time such as zonedDateTime.add({ months: 1 }), or give a schedule a `cron`'

const MALFORMED = "expected a number with a unit, such as '30s', '1h30m' or '5 minutes'"

/** The only form that version 0.4 reads. */
const STORED_FORM = /^\d+(?:\.\d+)?(?:ms|s|m|h|d)$/

/** One year, the longest retention of idempotency keys. No option accepts a longer duration. */
const DURATION_MS_MAX = 366 * DAY_MS

/** Creates the error for a value. `problem` is a clause such as "it has no unit". */
type ToError = (problem: string) => Error

/**
 * Converts a duration to milliseconds.
 *
 * @throws HF_DECLARATION_INVALID unless it is valid, above zero and at most 366 days.
 */
export function durationMs(
  duration: Duration,
  { canBeZero = false }: { readonly canBeZero?: boolean } = {},
): number {
  const invalid: ToError = (problem) =>
    new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `Invalid duration '${String(duration)}': ${problem}`,
      fix: "Write a number and one of the units ms, s, m, h, d and w, such as '800ms' or '3s'.",
    })
  const ms = signedDurationMs(duration, invalid)
  if (ms === 0 && canBeZero) return 0
  if (!(ms > 0 && ms <= DURATION_MS_MAX))
    throw invalid('it is out of range. Use a positive duration of at most 366 days')
  if (typeof duration === 'number' && couldBeSeconds(duration))
    throw invalid(`it could be milliseconds or seconds. Write '${ms}ms' or '${ms}s'`)
  return ms
}

/**
 * Cookies, CORS and other queues count in seconds, and such a number would silently be a thousand times too short. Read
 * as milliseconds, it is not a whole number of seconds, or it is a number of days that gives no whole number of minutes.
 */
function couldBeSeconds(ms: number): boolean {
  return ms % 1_000 !== 0 || (ms % 86_400 === 0 && ms % 60_000 !== 0)
}

/** Converts a duration of any sign and length. A number is returned as it is. @throws the result of `toError` */
export function signedDurationMs(duration: Duration, toError: ToError): number {
  if (typeof duration === 'number') return duration
  // The tag identifies the class.
  if (isTemporalDuration(duration)) return temporalMs(duration as Temporal.Duration, toError)
  if (typeof duration !== 'string') throw toError(MALFORMED)
  const text = duration.trim()
  if (/^[+-]?P[\dT]/i.test(text)) return temporalMs(parseIso(text, toError), toError)
  return (text.startsWith('-') ? -1 : 1) * partsMs(text.replace(/^[+-]/, ''), toError)
}

function partsMs(text: string, toError: ToError): number {
  const parts = [...text.matchAll(PART)]
  if (text === '' || parts.map(([part]) => part).join('') !== text) throw toError(MALFORMED)
  let ms = 0
  for (const [, amount, unit = ''] of parts) ms += Number(amount) * unitMs(unit, toError)
  return ms
}

function unitMs(unit: string, toError: ToError): number {
  if (unit === 'M') throw toError('M could be minutes or months. Write m for minutes')
  const ms = MS_PER_UNIT.get(unit.toLowerCase())
  if (ms !== undefined) return ms
  if (unit === '') throw toError('each number must be written with a unit')
  throw toError(
    CALENDAR_UNIT.test(unit) ? HAS_CALENDAR_UNIT : `the unit '${unit.slice(0, 20)}' is unknown`,
  )
}

function parseIso(text: string, toError: ToError): Temporal.Duration {
  const { Duration } = Temporal
  try {
    return Duration.from(text)
  } catch {
    throw toError("expected ISO 8601, such as 'PT5M' or 'P1DT12H'")
  }
}

function temporalMs(given: Temporal.Duration, toError: ToError): number {
  if (given.years !== 0 || given.months !== 0) throw toError(HAS_CALENDAR_UNIT)
  const hours = (given.weeks * 7 + given.days) * 24 + given.hours
  const seconds = (hours * 60 + given.minutes) * 60 + given.seconds
  return seconds * 1_000 + given.milliseconds + given.microseconds / 1e3 + given.nanoseconds / 1e6
}

/** True for a `Temporal.Duration` of any realm. */
export function isTemporalDuration(value: unknown): value is TemporalValue<'Duration'> {
  return temporalTypeOf(value) === 'Duration'
}

/**
 * Returns a duration as text that every version reads, for a place that stores, compares or prints it. Such text stays
 * as it is, and any other duration gets the largest unit up to a day that divides it.
 *
 * @throws HF_DECLARATION_INVALID as `durationMs` does.
 */
export function toDurationText(duration: Duration): DurationText {
  // Rounding undoes the error of a product such as 1.1 * 3,600,000.
  const total = Number(durationMs(duration).toPrecision(15))
  if (typeof duration === 'string' && STORED_FORM.test(duration)) return duration
  const unit = UNITS.find(({ ms }) => ms <= DAY_MS && total % ms === 0)
  return unit === undefined ? `${total}ms` : `${total / unit.ms}${unit.names[0]}`
}
