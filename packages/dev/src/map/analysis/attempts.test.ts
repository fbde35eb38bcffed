import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { attemptsThatFit } from './attempts.ts'
import type { EdgePolicySummary } from '../edge-policy.ts'

function policy(deadlineMs: number, attemptsMax: number): EdgePolicySummary {
  return {
    deadlineMs,
    attemptsMax,
    hasFallback: false,
    budgetRatio: undefined,
    suppressesRetries: false,
  }
}

test('a 2 s deadline fits two attempts that time out, or three that fail immediately', () => {
  assert.deepEqual(attemptsThatFit(policy(2_000, 3)), { slow: 2, fast: 3 })
})

test('backoffs of up to 100, 200, 400 and 800 ms limit how many of five attempts fit', () => {
  assert.deepEqual(attemptsThatFit(policy(100, 5)), { slow: 1, fast: 1 })
  assert.deepEqual(attemptsThatFit(policy(1_501, 5)), { slow: 2, fast: 5 })
  assert.deepEqual(attemptsThatFit(policy(750, 5)), { slow: 2, fast: 4 })
})

test('attempt-counts-are-ordered, at-most-two-slow-attempts: 1 ≤ slow ≤ fast ≤ attemptsMax, and slow never exceeds 2', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 60_000 }),
      fc.integer({ min: 1, max: 5 }),
      (deadlineMs, attemptsMax) => {
        const { slow, fast } = attemptsThatFit(policy(deadlineMs, attemptsMax))

        assert.ok(1 <= slow && slow <= fast && fast <= attemptsMax && slow <= 2)
      },
    ),
  )
})
