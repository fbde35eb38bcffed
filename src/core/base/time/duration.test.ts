import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../errors/error.ts'
import { type Delay, toDueTime } from './delay.ts'
import { type DurationText, durationMs, toDurationText } from './duration.ts'

test('a duration is converted to milliseconds according to its unit', () => {
  assert.equal(durationMs('800ms'), 800)
  assert.equal(durationMs('1.5s'), 1_500)
  assert.equal(durationMs('10m'), 600_000)
  assert.equal(durationMs('24h'), 86_400_000)
  assert.equal(durationMs('7d'), 604_800_000)
  assert.equal(durationMs('366d'), 31_622_400_000)
})

test('an invalid or out-of-range duration throws an error that includes the value', () => {
  // Some of these compile, because the template literal type accepts any number.
  const invalid: readonly DurationText[] = [
    '0s',
    '-1s',
    '367d',
    '1e3ms',
    'Infinityms' as DurationText,
    's' as DurationText,
  ]
  for (const duration of invalid) {
    assert.throws(
      () => durationMs(duration),
      (error) =>
        isHoldfastError(error, 'HF_DECLARATION_INVALID') && error.detail.includes(duration),
    )
  }
})

test('a Temporal.Duration has days of 24 hours and weeks of 7 days, and no months or years', () => {
  assert.equal(durationMs(Temporal.Duration.from('P1W1DT1H1M1.0015S')), 694_861_001.5)
  assert.equal(toDurationText(Temporal.Duration.from('PT1H30M')), '90m')
  for (const text of ['P1M', 'P1Y'])
    assert.throws(() => durationMs(Temporal.Duration.from(text)), /months or years.*Use days/)
  for (const text of ['PT0S', '-PT1S', 'P367D'])
    assert.throws(() => durationMs(Temporal.Duration.from(text)), /Use a positive duration/)
})

const due = (delay: Delay): unknown => toDueTime(delay, Error)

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
