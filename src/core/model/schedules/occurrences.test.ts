/**
 * Compares generated schedules with an independent calculation, around changes of daylight saving time.
 *
 * The generator chooses the values of each field, and then writes them in one of the dialects. The calculation uses
 * only those values and `Temporal`, so it shares no parser, calendar or offset lookup with the code under test.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { resolveTiming, slotsOf } from './timing.ts'

const SEED = 112
const RUNS = 150
const SLOTS = 12

/** Among these are shifts of half an hour and of two hours, shifts at midnight, and offsets of 45 minutes. */
const ZONES = [
  'UTC',
  '-03:30',
  'Asia/Kathmandu',
  'Europe/Berlin',
  'America/New_York',
  'America/Santiago',
  'America/Havana',
  'America/Nuuk',
  'Africa/Casablanca',
  'Antarctica/Troll',
  'Australia/Lord_Howe',
  'Pacific/Chatham',
]

const WEEKDAYS = ['SUN', 'Mon', 'tue', 'WED', 'Thu', 'fri', 'SAT']

interface Field {
  readonly text: string
  readonly values: readonly number[]
}

interface DayField {
  readonly text: string
  readonly matches: (date: Temporal.PlainDate) => boolean
}

function range(from: number, to: number, step = 1): number[] {
  return Array.from(
    { length: Math.floor((to - from) / step) + 1 },
    (_, index) => from + index * step,
  )
}

/** A field that is not `*`, and names values from `min` to `max`. A step without an end runs to `last`. */
function restricted(min: number, max: number, last = max): fc.Arbitrary<Field> {
  const value = fc.integer({ min, max })
  const part = fc
    .tuple(value, value, fc.integer({ min: 2, max: 12 }))
    .chain(([one, other, step]) => {
      const [from, to] = [Math.min(one, other), Math.max(one, other)]
      return fc.constantFrom<Field>(
        { text: `${one}`, values: [one] },
        { text: `${from}-${to}`, values: range(from, to) },
        { text: `${from}-${to}/${step}`, values: range(from, to, step) },
        { text: `${one}/${step}`, values: range(one, last, step) },
      )
    })
  return fc.array(part, { minLength: 1, maxLength: 2 }).map((parts) => ({
    text: parts.map(({ text }) => text).join(','),
    values: [...new Set(parts.flatMap(({ values }) => values))].toSorted((a, b) => a - b),
  }))
}

function stepped(min: number, max: number, step: number): fc.Arbitrary<Field> {
  return fc.constant({ text: step === 1 ? '*' : `*/${step}`, values: range(min, max, step) })
}

const dayOfMonth: fc.Arbitrary<DayField> = fc.oneof(
  restricted(1, 28, 31).map(({ text, values }): DayField => ({
    text,
    matches: ({ day }) => values.includes(day),
  })),
  fc.constant<DayField>({ text: 'L', matches: ({ day, daysInMonth }) => day === daysInMonth }),
)

type Dialect = 'crontab' | 'seconds' | 'quartz' | 'aws'

function isIn(date: Temporal.PlainDate, ...weekdays: number[]): boolean {
  return weekdays.includes(date.dayOfWeek % 7)
}

function dayOfWeek(dialect: Dialect): fc.Arbitrary<DayField> {
  const day = fc.integer({ min: 0, max: 6 })
  const sunday = dialect === 'quartz' || dialect === 'aws' ? 1 : 0
  return fc.tuple(day, day, fc.boolean()).chain(([one, other, isNamed]) => {
    const write = (value: number): string => (isNamed ? `${WEEKDAYS[value]}` : `${value + sunday}`)
    const [from, to] = [Math.min(one, other), Math.max(one, other)]
    return fc.constantFrom<DayField>(
      { text: `${write(one)},${write(other)}`, matches: (date) => isIn(date, one, other) },
      { text: `${write(from)}-${write(to)}`, matches: (date) => isIn(date, ...range(from, to)) },
      {
        text: `${write(one)}#2`,
        matches: (date) => isIn(date, one) && date.day > 7 && date.day <= 14,
      },
      {
        text: `${write(one)}L`,
        matches: (date) => isIn(date, one) && date.day + 7 > date.daysInMonth,
      },
    )
  })
}

/** The two day fields. Quartz and AWS restrict at most one, and crontab accepts a day that matches either. */
function days(dialect: Dialect): fc.Arbitrary<readonly [string, string, DayField['matches']]> {
  const hasMark = dialect === 'quartz' || dialect === 'aws'
  const any = hasMark ? '?' : '*'
  return fc.tuple(dayOfMonth, dayOfWeek(dialect)).chain(([day, weekday]) => {
    const everyDay = ['*', any, () => true] as const
    const either = (date: Temporal.PlainDate): boolean => day.matches(date) || weekday.matches(date)
    return fc.constantFrom<readonly [string, string, DayField['matches']]>(
      everyDay,
      everyDay,
      [day.text, any, day.matches],
      [any, weekday.text, weekday.matches],
      hasMark ? everyDay : [day.text, weekday.text, either],
    )
  })
}

const generated = fc.constantFrom<Dialect>('crontab', 'seconds', 'quartz', 'aws').chain((dialect) =>
  fc.record({
    dialect: fc.constant(dialect),
    minute: fc.oneof(stepped(0, 59, 20), stepped(0, 59, 45), restricted(0, 59)),
    // Clocks change in the early hours, or just before midnight.
    hour: fc.oneof(stepped(0, 23, 1), stepped(0, 23, 2), restricted(0, 3, 23), restricted(0, 23)),
    month: fc.oneof(
      { arbitrary: stepped(1, 12, 1), weight: 5 },
      { arbitrary: restricted(1, 12), weight: 1 },
    ),
    days: days(dialect),
    timeZone: fc.constantFrom(...ZONES),
    near: fc.record({ year: fc.integer({ min: 2024, max: 2029 }), month: fc.constantFrom(1, 7) }),
    minutesBefore: fc.integer({ min: -90, max: 150 }),
  }),
)

type Generated = typeof generated extends fc.Arbitrary<infer Value> ? Value : never

function writeCron({ dialect, minute, hour, month, days: [day, weekday] }: Generated): string {
  const five = `${minute.text} ${hour.text} ${day} ${month.text} ${weekday}`
  return { crontab: five, seconds: `0 ${five}`, quartz: `0 ${five} *`, aws: `cron(${five} *)` }[
    dialect
  ]
}

/** Applies the table in docs/reference/schedules.md to one local time. */
function instantsOf(local: Temporal.PlainDateTime, { timeZone, hour }: Generated): number[] {
  const earlier = local.toZonedDateTime(timeZone, { disambiguation: 'earlier' })
  const later = local.toZonedDateTime(timeZone, { disambiguation: 'later' })
  const isSkipped = !earlier.toPlainDateTime().equals(local)
  if (hour.values.length === 24)
    return isSkipped ? [] : [earlier.epochMilliseconds, later.epochMilliseconds]
  return [(isSkipped ? earlier.getTimeZoneTransition('next') : earlier)?.epochMilliseconds ?? NaN]
}

/** Lists the first slots after `start` by trying the local times of one day after another. */
function expectedSlots(schedule: Generated, start: Temporal.ZonedDateTime): number[] {
  const found = new Set<number>()
  const [, , matchesDay] = schedule.days
  let date = start.toPlainDate().subtract({ days: 1 })
  for (let count = 0; count < 400 && found.size < SLOTS; count += 1, date = date.add({ days: 1 })) {
    if (!schedule.month.values.includes(date.month) || !matchesDay(date)) continue
    for (const hour of schedule.hour.values)
      for (const minute of schedule.minute.values)
        for (const ms of instantsOf(date.toPlainDateTime({ hour, minute }), schedule))
          if (ms > start.epochMilliseconds) found.add(ms)
  }
  return [...found].toSorted((a, b) => a - b).slice(0, SLOTS)
}

test('a schedule in any dialect and zone has the occurrences that an independent calculation finds', async () => {
  let crossings = 0
  await fc.assert(
    fc.property(generated, (schedule) => {
      const { timeZone, near, minutesBefore } = schedule
      const base = Temporal.ZonedDateTime.from({ ...near, day: 1, timeZone })
      const change = base.getTimeZoneTransition('next')
      const start = (change ?? base).subtract({ minutes: minutesBefore })
      const cron = writeCron(schedule)
      const slots = slotsOf({ name: 'test', ...resolveTiming('test', { cron, timeZone }) })
      const expected = expectedSlots(schedule, start)

      let slotMs = start.epochMilliseconds
      const actual = expected.map(() => (slotMs = slots.nextAfter(slotMs)))

      assert.ok(expected.length > 0)
      assert.deepEqual(actual, expected, `'${cron}' after ${start.toString()}`)
      if (change && expected.some((ms) => Math.abs(ms - change.epochMilliseconds) < 3_600_000))
        crossings += 1
    }),
    { seed: SEED, numRuns: RUNS },
  )
  assert.ok(
    crossings > RUNS / 10,
    `Only ${crossings} schedules were due near a change of the clock.`,
  )
})
