/**
 * When a schedule is due, and the text in which that is stored (ADR 0125).
 *
 * The text is a cron expression or `every: 90m`, which `; missed: all; maxCatchUp: 100` can follow.
 * Version 0.4 rejects any other suffix, so `missed: 'latest'` is stored in the row's context instead.
 */
import { toStoredCron } from '../../base/time/cron-dialects.ts'
import { CronSlots } from '../../base/time/cron.ts'
import { type Duration, toDurationText } from '../../base/time/duration.ts'
import { IntervalSlots, type Slots } from '../../base/time/slots.ts'
import { assertUnambiguousZone } from '../../base/time/zone-names.ts'
import { assertOneOf, invalidDeclaration, optionMs } from '../options.ts'

/** When a schedule is due, and what happens to the occurrences that it misses. It needs either `cron` or `every`. */
export interface TimingOptions {
  /**
   * Five fields (minute, hour, day of the month, month, day of the week), six fields with the
   * second first, a name such as `@daily`, or AWS's `cron(...)`. Each matching time is an occurrence.
   * An expression that has different meanings in different systems is refused.
   */
  readonly cron?: string | undefined
  /**
   * An interval in whole seconds, of at most 366 days. The occurrences are its multiples since 1970, so the first
   * one can come sooner than a whole interval.
   */
  readonly every?: Duration | undefined
  /**
   * The time zone of `cron`: an IANA name, or an offset such as `'+02:00'`. An abbreviation such as `EST` is refused.
   * A fixed time of day that daylight saving time skips runs when the gap ends, and one that it repeats runs the
   * first time. See `docs/reference/schedules.md`.
   *
   * @defaultValue 'UTC'
   */
  readonly timeZone?: string | undefined
  /**
   * What happens to occurrences that pass during an outage, a pause or a long run.
   *
   * - `'all'` runs each in order, up to `maxCatchUp`, and keeps the older ones as failed work. Later occurrences
   *   wait for the retries of a failing one.
   * - `'latest'` runs only the most recent one, and drops the others. The next occurrence also replaces a failing
   *   one, unless that is a workflow or has `onFailed`.
   * - `'skip'` is like `'latest'`, but also drops the most recent one if it is over a minute old.
   *
   * @defaultValue 'all'
   */
  readonly missed?: Timing['missed'] | undefined
  /**
   * How many of the most recent missed occurrences run by themselves, from 1 to 1,000. The older ones become one
   * failed job or run, and a retry of that runs them. It is not allowed with `'latest'` or `'skip'`.
   *
   * @defaultValue 10, or 100 if you set `missed: 'all'`
   */
  readonly maxCatchUp?: number | undefined
}

/** `TimingOptions` with the defaults applied. */
export interface Timing {
  /** The cron expression, or an interval as in `every: 90m`. */
  readonly cron: string
  readonly timeZone: string
  readonly missed: 'latest' | 'all' | 'skip'
  /** The number of due occurrences that run by themselves. It is 1 unless `missed` is `'all'`. */
  readonly maxCatchUp: number
}

/** The names of the `TimingOptions`. */
export const TIMING_OPTIONS: readonly string[] = [
  'cron',
  'every',
  'timeZone',
  'missed',
  'maxCatchUp',
]

const EVERY = 'every: '
/** The default is low because it applies to each schedule, and a database can have one for each tenant. */
const CATCH_UP = { byDefault: 10, forAll: 100 }
const CATCH_UP_MAX = 1_000

/** Checks the options, and applies the defaults. @throws HF_DECLARATION_INVALID */
export function resolveTiming(where: string, options: TimingOptions): Timing {
  const { cron, every, timeZone = 'UTC', missed = 'all' } = options
  assertOneOf(where, 'missed', missed, ['latest', 'all', 'skip'])
  if ((cron === undefined) === (every === undefined))
    throw invalidDeclaration(where, 'set either `cron` or `every`')
  if (every !== undefined && timeZone !== 'UTC')
    throw invalidDeclaration(where, 'an interval has no timeZone. Use `cron` for a local time')
  return {
    cron:
      every === undefined ? resolveCron(where, cron ?? '', timeZone) : resolveEvery(where, every),
    timeZone,
    missed,
    maxCatchUp: resolveCatchUp(where, options),
  }
}

/** Returns the occurrences of a timing. @throws HF_DECLARATION_INVALID */
export function slotsOf({
  name,
  cron,
  timeZone,
}: Pick<Timing, 'cron' | 'timeZone'> & { readonly name: string }): Slots {
  const where = `schedule '${name}'`
  if (!cron.startsWith(EVERY)) return new CronSlots(where, cron, timeZone)
  // `parseInterval` checks the text.
  return parseInterval(where, cron.slice(EVERY.length) as Duration)
}

/** Returns the stored text of a schedule that is created at run time. A declared one stores only its `cron`. */
export function formatTiming({ cron, missed, maxCatchUp }: Timing): string {
  if (missed === 'latest') return cron
  return `${cron}; missed: ${missed}${missed === 'all' ? `; maxCatchUp: ${maxCatchUp}` : ''}`
}

/** Returns a stored text as an operator sees it, which is without the suffix of the default options. */
export function omitDefaults(text: string): string {
  return text.replace(new RegExp(`; missed: all; maxCatchUp: ${CATCH_UP.byDefault}$`), '')
}

/**
 * Reverses `formatTiming`. An unknown suffix stays in `cron`, so that `slotsOf` rejects it.
 *
 * A text without a suffix does not say whether the application has chosen `'latest'`. Without
 * `keepsOnlyLatest`, such a schedule therefore still runs only the latest occurrence, but drops none.
 */
export function parseTiming({
  cron: text,
  timeZone,
  keepsOnlyLatest = false,
}: Pick<Timing, 'cron' | 'timeZone'> & { readonly keepsOnlyLatest?: boolean }): Timing {
  const [, cron, count] = /^(.*); missed: (?:skip|all; maxCatchUp: (\d+))$/s.exec(text) ?? []
  if (cron === undefined)
    return { cron: text, timeZone, missed: keepsOnlyLatest ? 'latest' : 'all', maxCatchUp: 1 }
  return { cron, timeZone, missed: count ? 'all' : 'skip', maxCatchUp: Number(count ?? 1) }
}

function resolveCron(where: string, typed: string, timeZone: string): string {
  assertUnambiguousZone(where, timeZone)
  const cron = toStoredCron(where, typed)
  // Parsing validates the expression and the zone.
  void new CronSlots(where, cron, timeZone)
  return cron
}

function resolveEvery(where: string, every: Duration): string {
  parseInterval(where, every)
  return EVERY + toDurationText(every)
}

function parseInterval(where: string, every: Duration): Slots {
  // Rounding undoes the error of a product such as 1.1 * 3,600,000.
  const everyMs = Math.round(optionMs(where, 'every', every))
  if (everyMs > 0 && everyMs % 1_000 === 0) return new IntervalSlots(everyMs)
  throw invalidDeclaration(
    where,
    `every is '${String(every)}', but it must be a whole number of seconds`,
  )
}

function resolveCatchUp(where: string, { missed, maxCatchUp }: TimingOptions): number {
  if (missed === 'latest' || missed === 'skip') {
    if (maxCatchUp === undefined) return 1
    throw invalidDeclaration(where, "maxCatchUp requires missed: 'all'")
  }
  if (maxCatchUp === undefined) return missed === 'all' ? CATCH_UP.forAll : CATCH_UP.byDefault
  if (Number.isInteger(maxCatchUp) && maxCatchUp >= 1 && maxCatchUp <= CATCH_UP_MAX)
    return maxCatchUp
  throw invalidDeclaration(
    where,
    `maxCatchUp is ${maxCatchUp}, but it must be an integer from 1 to ${CATCH_UP_MAX}`,
  )
}
