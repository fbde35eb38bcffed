/**
 * Cron expressions in a time zone. `croner` parses them and finds the next match, and its timers
 * are not used. Nothing here reads a clock.
 *
 * This reads stored expressions, so what it accepts and what that means must not change. The rules for a new
 * declaration are in `cron-dialects.ts` and `zone-names.ts`.
 *
 * An expression that matches every hour follows the clock through daylight saving time, so its
 * interval stays the same. For any other, each local time runs once: a repeated time at its first
 * occurrence, and a skipped time at the end of the gap. `croner` does that only for expressions
 * with a single time of day, and would skip or repeat the 02:00 of `0 2,14 * * *`.
 */
import { Cron, CronPattern } from 'croner'
import { assert } from '../errors/assert.ts'
import { HoldfastError } from '../errors/error.ts'
import { isError } from '../errors/is-error.ts'
import { toDate } from '../world/timestamp.ts'
import { Slots } from './slots.ts'
import { TimeZone } from './time-zone.ts'
import { ZONE_FIX } from './zone-names.ts'

/** The remedies for what other systems accept, by the message of `croner`. */
const FIXES: readonly (readonly [cause: RegExp, fix: string])[] = [
  [/larger than to/, 'A range cannot wrap around. Split it, as in 22-23,0-2 or FRI-SUN,MON.'],
  [/steps cannot be greater/, "A step must fit its field. For an interval, write every: '90m'."],
  [
    /name has to stand alone/,
    'Write the name of a day or a month with three letters, such as MON.',
  ],
  [
    /L and LW|dayOfWeek is not a number/,
    'L is the last day of the month, and FRI#L its last Friday. Other uses of L are not supported.',
  ],
]

/** The slots of a cron expression. All times are in milliseconds since the Unix epoch. */
export class CronSlots extends Slots {
  readonly #cron: Cron
  /** If set, `#cron` matches local times, which this zone converts to instants. */
  readonly #zone: TimeZone | undefined

  /**
   * Parses an expression. `where` names the declaration in errors.
   *
   * @throws HF_DECLARATION_INVALID if the expression or zone is invalid, or no date ever matches.
   */
  constructor(where: string, expression: string, timeZone: string) {
    super()
    const zone = timeZone === 'UTC' ? undefined : loadZone(where, timeZone)
    const isEveryHour = parse(where, expression).hour.every(Boolean)
    this.#zone = isEveryHour ? undefined : zone
    const options = isEveryHour && zone !== undefined ? { timezone: timeZone } : { utcOffset: 0 }
    this.#cron = new Cron(expression, options)
    // An expression has no year, so it matches either repeatedly or never.
    if (this.#cron.nextRun(toDate(0)) !== null) return
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `${where}: the cron expression '${expression}' never matches a date`,
      fix: 'Check the day of the month and the month.',
    })
  }

  /** Returns the first slot after `timeMs`. */
  nextAfter(timeMs: number): number {
    const zone = this.#zone
    if (zone === undefined) return this.#nextMatch(timeMs)
    let localMs = this.#nextMatch(zone.toLocal(timeMs))
    // During a repeated hour, its matches have already had their slots.
    while (zone.toInstant(localMs) <= timeMs) localMs = this.#nextMatch(localMs)
    return zone.toInstant(localMs)
  }

  #nextMatch(timeMs: number): number {
    const nextMs = this.#cron.nextRun(toDate(timeMs))?.getTime()
    assert(nextMs !== undefined && nextMs > timeMs, 'a cron expression must have a later match')
    return nextMs
  }
}

/** Creates the error for an expression. `where` names the declaration. */
export function invalidCron(
  where: string,
  expression: string,
  problem: string,
  fix = "Write five fields (minute, hour, day of the month, month, day of the week), such as '30 2 * * MON'. An optional sixth field in front is the second.",
): HoldfastError {
  const detail = `${where}: invalid cron expression '${expression}': ${problem}`
  return new HoldfastError('HF_DECLARATION_INVALID', { detail, fix })
}

function parse(where: string, expression: string): CronPattern {
  const invalid = (problem: string): HoldfastError => invalidCron(where, expression, problem)
  // `croner` would read text with a colon as a single date.
  if (expression.includes(':')) throw invalid('it is not a list of fields')
  const fields = expression.match(/\S+/g)?.length ?? 0
  if (!expression.startsWith('@') && fields !== 5 && fields !== 6)
    throw invalid(`expected 5 or 6 fields, but found ${fields}`)
  try {
    return new CronPattern(expression)
  } catch (error) {
    const problem = isError(error) ? error.message.replace('CronPattern: ', '') : 'unknown'
    const [, fix] = FIXES.find(([cause]) => cause.test(problem)) ?? []
    throw invalidCron(where, expression, problem, fix)
  }
}

function loadZone(where: string, timeZone: string): TimeZone {
  try {
    return new TimeZone(timeZone)
  } catch {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `${where}: unknown time zone '${timeZone}'`,
      fix: ZONE_FIX,
    })
  }
}
