import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SweepPace } from './sweep-pace.ts'

function intervalsAfter(...durationsMs: readonly number[]): readonly number[] {
  const pace = new SweepPace()
  return durationsMs.map((ms) => pace.intervalAfter(ms))
}

test('one slow sweep does not postpone the next', () => {
  assert.deepEqual(intervalsAfter(900, 2, 2, 900), [1_000, 1_000, 1_000, 1_000])
})

test('sweeps that stay slow are five seconds apart, unless they would take most of the time', () => {
  assert.equal(intervalsAfter(60, 60, 60).at(-1), 3_000)
  assert.equal(intervalsAfter(900, 900, 900).at(-1), 5_000)
  assert.equal(intervalsAfter(2_000, 2_000, 2_000).at(-1), 10_000)
})
