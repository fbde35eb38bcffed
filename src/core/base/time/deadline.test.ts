import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Clock } from '../world/world.ts'
import { Deadline } from './deadline.ts'

function clockAt(start: number): Clock & { nowMs: number } {
  return {
    nowMs: start,
    monotonicMs() {
      return this.nowMs
    },
    wallMs: () => Number.NaN,
  }
}

test('a deadline counts down on the monotonic clock and stops at zero', () => {
  const clock = clockAt(1_000)
  const deadline = Deadline.in(clock, 500)

  clock.nowMs = 1_400

  assert.equal(deadline.remainingMs(), 100)
  assert.equal(deadline.hasPassed(), false)
  clock.nowMs = 1_700
  assert.equal(deadline.remainingMs(), 0)
  assert.equal(deadline.hasPassed(), true)
})

test('derived-deadline-is-never-later: a derived deadline is never later than its parent', async () => {
  const ms = fc.integer({ min: 0, max: 100_000 })
  await fc.assert(
    fc.property(ms, ms, (outer, own) => {
      const clock = clockAt(7)
      const parent = Deadline.in(clock, outer)
      assert.ok(parent.within(own).remainingMs() <= parent.remainingMs())
    }),
  )
})
