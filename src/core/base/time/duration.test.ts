import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Delay, toDueTime } from './delay.ts'
import { type Duration, durationMs, toDurationText } from './duration.ts'

const due = (delay: Delay): unknown => toDueTime(delay, Error)

test('a duration is read in each form that people write, by options and delays alike', () => {
  const forms: readonly (readonly [Duration, number])[] = [
    ['800ms', 800],
    ['1.5s', 1_500],
    ['10m', 600_000],
    ['366d', 31_622_400_000],
    ['5 minutes', 300_000],
    ['2 weeks', 1_209_600_000],
    ['1h30m', 5_400_000],
    ['1 hour 30 min', 5_400_000],
    [' 24H ' as Duration, 86_400_000],
    ['PT5M', 300_000],
    ['P1DT12H', 129_600_000],
    ['1e3ms', 1_000],
    [90_000, 90_000],
    [21_600_000, 21_600_000],
  ]
  for (const [duration, ms] of forms) {
    assert.equal(durationMs(duration), ms)
    assert.deepEqual(due(duration), { inMs: ms })
  }
})

test('a duration that is invalid, ambiguous or out of range is refused with its value and the cause', () => {
  const invalid: readonly (readonly [unknown, RegExp])[] = [
    ['0s', /positive/],
    ['-1s', /positive/],
    ['367d', /at most 366 days/],
    [NaN, /out of range/],
    ['Infinityms', /expected a number/],
    ['', /expected a number/],
    ['1,5h', /expected a number/],
    ['1:30', /expected a number/],
    ['1h-30m', /expected a number/],
    ['5 minutes ago', /expected a number/],
    ['30', /with a unit/],
    ['1h30', /with a unit/],
    ['5 moments', /unit 'moments' is unknown/],
    ['1M', /minutes or months/],
    ['1 month', /months or years/],
    ['1y', /months or years/],
    ['P5M', /months or years/],
    ['P1H', /ISO 8601/],
    [30, /Write '30ms' or '30s'/],
    [3_600, /milliseconds or seconds/],
    [30 * 86_400, /milliseconds or seconds/],
  ]
  for (const [duration, cause] of invalid)
    assert.throws(() => durationMs(duration as Duration), {
      code: 'HF_DECLARATION_INVALID',
      detail: new RegExp(`^Invalid duration '${String(duration)}': .*${cause.source}`),
    })
})

test('a Temporal.Duration has days of 24 hours and weeks of 7 days, and no months or years', () => {
  assert.equal(durationMs(Temporal.Duration.from('P1W1DT1H1M1.0015S')), 694_861_001.5)
  assert.equal(toDurationText(Temporal.Duration.from('PT1H30M')), '90m')
  for (const text of ['P1M', 'P1Y'])
    assert.throws(() => durationMs(Temporal.Duration.from(text)), /months or years.*Use days/)
  for (const text of ['PT0S', '-PT1S', 'P367D'])
    assert.throws(() => durationMs(Temporal.Duration.from(text)), /Use a positive duration/)
})

test('a delay can be a Temporal duration or an exact time, and never ends early', () => {
  const instant = Temporal.Instant.fromEpochNanoseconds(5_000_001n)

  assert.deepEqual(due(Temporal.Duration.from('P730D')), { inMs: 730 * 86_400_000 })
  assert.deepEqual(due(Temporal.Duration.from('-PT1S')), { inMs: 0 })
  assert.deepEqual(due(instant), { atMs: 6 })
  assert.deepEqual(due(instant.toZonedDateTimeISO('Asia/Tokyo')), { atMs: 6 })
  assert.throws(() => due(Temporal.Duration.from('P1M')), /months or years/)
  // @ts-expect-error A date without a time zone is not a delay.
  assert.throws(() => due(Temporal.PlainDate.from('2027-03-01')), /has no time zone. Pass a/)
})
