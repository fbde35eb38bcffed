/**
 * Tests the slots of cron expressions, especially around daylight saving transitions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseDateMs } from '../world/timestamp.ts'
import { CronSlots } from './cron.ts'

const MINUTE = 60_000
const at = (text: string): number => parseDateMs(text) ?? Number.NaN

/** Each transition's zone and instant. Lord Howe Island shifts by half an hour. */
const TRANSITIONS = {
  'Berlin, 02:00 to 03:00': ['Europe/Berlin', '2026-03-29T01:00Z'],
  'Berlin, 03:00 to 02:00': ['Europe/Berlin', '2026-10-25T01:00Z'],
  'Lord Howe, 02:00 to 02:30': ['Australia/Lord_Howe', '2026-10-03T15:30Z'],
  'Lord Howe, 02:00 to 01:30': ['Australia/Lord_Howe', '2026-04-04T15:00Z'],
  'St. Johns, 02:00 to 01:00': ['America/St_Johns', '2026-11-01T04:30Z'],
  'Santiago, 00:00 to 01:00': ['America/Santiago', '2026-09-06T04:00Z'],
} as const

const EVERY_MINUTE = Array.from({ length: 240 }, (_, index) => index - 119)

/** The slots within two hours of a transition, in minutes from it. */
const CASES: readonly (readonly [keyof typeof TRANSITIONS, string, readonly number[]])[] = [
  ['Berlin, 02:00 to 03:00', '30 2 * * *', [0]],
  ['Berlin, 02:00 to 03:00', '0 2,14 * * *', [0]],
  ['Berlin, 02:00 to 03:00', '0,30 1-3 * * *', [-60, -30, 0, 30]],
  ['Berlin, 02:00 to 03:00', '45 * * * *', [-75, -15, 45, 105]],
  ['Berlin, 02:00 to 03:00', '* * * * *', EVERY_MINUTE],
  ['Berlin, 03:00 to 02:00', '30 2 * * *', [-30]],
  ['Berlin, 03:00 to 02:00', '0 2,14 * * *', [-60]],
  ['Berlin, 03:00 to 02:00', '0,30 1-3 * * *', [-90, -60, -30, 60, 90]],
  ['Berlin, 03:00 to 02:00', '@hourly', [-60, 0, 60, 120]],
  ['Berlin, 03:00 to 02:00', '* * * * *', EVERY_MINUTE],
  ['Lord Howe, 02:00 to 02:30', '15 2 * * *', [0]],
  ['Lord Howe, 02:00 to 02:30', '0 * * * *', [-60, 30, 90]],
  ['Lord Howe, 02:00 to 02:30', '* * * * *', EVERY_MINUTE],
  ['Lord Howe, 02:00 to 01:30', '45 1 * * *', [-15]],
  ['Lord Howe, 02:00 to 01:30', '45 * * * *', [-75, -15, 15, 75]],
  ['Lord Howe, 02:00 to 01:30', '* * * * *', EVERY_MINUTE],
  ['St. Johns, 02:00 to 01:00', '30 1,2 * * *', [-30, 90]],
  ['Santiago, 00:00 to 01:00', '@daily', [0]],
]

for (const [transition, expression, expected] of CASES) {
  test(`slots-are-fixed-instants: '${expression}' has the same slots from any starting time in ${transition}`, () => {
    const [zone, instant] = TRANSITIONS[transition]
    const slots = new CronSlots('test', expression, zone)

    for (let minute = -120; minute < 120; minute += 1) {
      const next = (slots.nextAfter(at(instant) + minute * MINUTE) - at(instant)) / MINUTE
      const wanted = expected.find((each) => each > minute)
      assert.ok(wanted === undefined ? next > 120 : next === wanted, `${next} after ${minute}`)
    }
  })
}

test('zones with half-hour and quarter-hour offsets shift the slots', () => {
  const next = (expression: string, zone: string): number =>
    new CronSlots('test', expression, zone).nextAfter(at('2026-01-01T00:00Z'))

  assert.equal(next('0 * * * *', 'Asia/Kolkata'), at('2026-01-01T00:30Z'))
  assert.equal(next('0 9 * * *', 'Asia/Kathmandu'), at('2026-01-01T03:15Z'))
  assert.equal(next('0 0 29 2 *', 'Europe/London'), at('2028-02-29T00:00Z'))
})

test('slot-search-is-logarithmic: the most recent slots are found after an outage of ten years', () => {
  const slots = new CronSlots('test', '* * * * * *', 'UTC')
  const [first, now] = [at('2026-01-01T00:00Z'), at('2036-01-01T00:00Z')]

  assert.equal(slots.oldestOfLast(1, first, now), now)
  assert.equal(slots.oldestOfLast(1, first, now + 999), now)
  assert.equal(slots.oldestOfLast(100, first, now), now - 99_000)
  assert.equal(slots.oldestOfLast(3, first, first + 2_000), first)
  assert.equal(slots.oldestOfLast(3, first, first + 3_000), first + 1_000)
})
