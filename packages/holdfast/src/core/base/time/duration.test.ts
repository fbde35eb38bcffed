import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../errors/error.ts'
import { type Duration, durationMs } from './duration.ts'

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
  const invalid: readonly Duration[] = [
    '0s',
    '-1s',
    '367d',
    '1e3ms',
    'Infinityms' as Duration,
    's' as Duration,
  ]
  for (const duration of invalid) {
    assert.throws(
      () => durationMs(duration),
      (error) =>
        isHoldfastError(error, 'HF_DECLARATION_INVALID') && error.detail.includes(duration),
    )
  }
})
