/**
 * Reads a cron expression as people paste it from crontab, GitHub Actions, Vercel, Quartz or AWS, and returns the text
 * to store. A stored text never passes through here again: `CronSlots` reads it as every version has.
 *
 * Invariants:
 *   accepted-cron-keeps-its-meaning: A text that version 0.4 accepted is either stored unchanged or refused. Only text
 *     that it refused is rewritten, and into a form that it reads the same way. An upgrade therefore moves no schedule
 *     whose declaration is unchanged, and the workers of both versions agree on every row.
 *
 * That is why `0 12 * * ? *` is refused, although the place of its `?` shows that it comes from AWS. A stored row with
 * that text runs every hour. With `cron(...)` around it, it is a new declaration.
 */
import type { HoldfastError } from '../errors/error.ts'
import { invalidCron } from './cron.ts'

const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT']
const MONTHS = ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC']

/** Text that could be a field. `croner` checks the details. */
const FIELD = new RegExp(`^(?!#)(?:[\\d*?,/#+LW-]|${[...WEEKDAYS, ...MONTHS].join('|')})+$`, 'i')

/** A number that stands for a day of the week, and not for a step or for the nth of a month. */
const WEEKDAY_NUMBER = /(?<![#/\d])\d+/g

/** The last value of the second, the minute, the hour, the day and the month. Dialects disagree on that of a week. */
const LAST_VALUES = [59, 59, 23, 31, 12]

const NICKNAME = /^@(?:yearly|annually|monthly|weekly|daily|midnight|hourly)$/i

type Refuse = (problem: string, fix?: string) => HoldfastError

/**
 * Returns the expression to store, which `CronSlots` must still validate. `where` names the declaration in errors.
 *
 * @throws HF_DECLARATION_INVALID if the text is ambiguous, or has a part that belongs in another option.
 */
export function toStoredCron(where: string, typed: string): string {
  if (typeof typed !== 'string') throw invalidCron(where, typed, 'it is not a list of fields')
  const text = typed.trim()
  assertOnlyFields(where, text)
  const refuse: Refuse = (problem, fix) => invalidCron(where, text, problem, fix)
  if (NICKNAME.test(text)) return typed.trimStart()
  if (text.startsWith('@'))
    throw refuse(
      text === '@reboot' ? 'a schedule needs a time, and a restart has none' : 'unknown name',
      'Use @hourly, @daily, @weekly, @monthly or @yearly, or write five fields.',
    )
  const [, ofAws] = /^cron\((.*)\)$/is.exec(text) ?? []
  const given = splitFields(ofAws ?? text)
  const fields = ofAws === undefined ? fromBare(given, refuse) : fromAws(given, refuse)
  if (fields.length !== 5 && fields.length !== 6) return typed
  assertUnambiguous(fields, refuse)
  const stored = fields
    .map((field, index) => closeSteps(field, index + 6 - fields.length))
    .join(' ')
  return stored === splitFields(text).join(' ') ? typed : stored
}

function splitFields(text: string): readonly string[] {
  return text.match(/\S+/g) ?? []
}

/** Refuses what other systems write in the same string. The error omits a command, which can contain a secret. */
function assertOnlyFields(where: string, text: string): void {
  const [, inParentheses, afterName] = /^(?:rate\((.*)\)|@every\s+(\S+))$/i.exec(text) ?? []
  const interval = inParentheses ?? afterName
  if (interval !== undefined)
    throw invalidCron(
      where,
      text,
      'it is an interval',
      `Replace \`cron\` with every: '${interval}'.`,
    )
  const [setting, zone] = /^(?:CRON_)?TZ=(\S*)/i.exec(text) ?? []
  if (setting !== undefined)
    throw invalidCron(
      where,
      `${setting} ...`,
      'it begins with a time zone',
      `Remove that, and set timeZone: '${zone}'.`,
    )
  if (/^cron\(.*\)$/is.test(text)) return
  const words = splitFields(text)
  const isNamed = text.startsWith('@')
  const end = words.findIndex((word, index) =>
    isNamed ? index > 0 : index >= 5 && !FIELD.test(word),
  )
  if (end !== -1)
    throw invalidCron(
      where,
      `${words.slice(0, end).join(' ')} ...`,
      'it continues with text that is not a field, such as a command or a comment',
      'Remove that text. The name of a day or a month has three letters.',
    )
}

/** AWS has no second, and ends with the year. */
function fromAws(fields: readonly string[], refuse: Refuse): readonly string[] {
  if (fields.length === 6) return withoutYear(fields, refuse)
  throw refuse(
    `AWS has 6 fields, but this has ${fields.length}`,
    'Write the minute, hour, day of the month, month, day of the week and year, as in cron(30 2 * * ? *).',
  )
}

/** AWS and Quartz require a `?` in one of the day fields, so its place tells them apart. */
function fromBare(fields: readonly string[], refuse: Refuse): readonly string[] {
  if (fields.length === 7 && fields.includes('?')) return withoutYear(fields, refuse)
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    throw refuse(
      'it looks like an expression for AWS, whose six fields begin with the minute. Here they begin with the second',
      `For the meaning that it has in AWS, write 'cron(${fields.join(' ')})'.`,
    )
  return fields
}

/** Converts the fields of AWS or Quartz, which end with the day of the week and the year, and count Sunday as 1. */
function withoutYear(fields: readonly string[], refuse: Refuse): readonly string[] {
  const [weekday = '', year] = fields.slice(-2)
  if (year !== '*')
    throw refuse(
      `a schedule cannot be limited to the year '${year}'`,
      'Write * as the year. To run a job once, enqueue it with a `delay`.',
    )
  const named = weekday.replaceAll(WEEKDAY_NUMBER, (number) => {
    const name = WEEKDAYS[Number(number) - 1]
    if (name !== undefined) return name
    throw refuse(
      `AWS and Quartz have no day of the week ${number}`,
      'Write a name from SUN to SAT.',
    )
  })
  return [...fields.slice(0, -2), named]
}

/** Refuses five or six fields that have another meaning in the system from which they probably come. */
function assertUnambiguous(fields: readonly string[], refuse: Refuse): void {
  const [day = '', month = '', weekday = ''] = fields.slice(-3)
  const others = [...fields.slice(0, -3), month, ...[day, weekday].filter((each) => each !== '?')]
  if (others.some((each) => each.includes('?')))
    throw refuse(
      'a ? can only be a whole day of the month or of the week',
      'Write * for any value.',
    )
  if (day === '?' && weekday.search(WEEKDAY_NUMBER) !== -1)
    throw refuse(
      `the day of the week '${weekday}' is ambiguous. The ? suggests Quartz or AWS, where 1 is Sunday, ` +
        'but in crontab and Spring 1 is Monday',
      'Write the day as a name, such as MON, MON-FRI, FRI#2 or FRI#L.',
    )
  // crontab requires both day fields to match if either begins with `*`. `croner` does so only for a `*` by itself.
  const days = [day, weekday]
  const isEitherEnough = !weekday.startsWith('+') && !days.some((each) => /^[*?](?:,|$)/.test(each))
  if (isEitherEnough && days.some((each) => each.startsWith('*/')))
    throw refuse(
      `crontab runs it on the days that match both '${day}' and '${weekday}', and other systems on those that match either`,
      `For both, write the day of the week as +${weekday}. For either, replace the * with a range such as 1-31 or 0-6.`,
    )
}

/** Rewrites `5/15`, which means every 15 from 5 on, as `5-59/15`. `position` is 0 for the second. */
function closeSteps(field: string, position: number): string {
  const last = LAST_VALUES[position]
  return last === undefined ? field : field.replaceAll(/(?<=^|,)(\d+|[a-z]{3})\//gi, `$1-${last}/`)
}
