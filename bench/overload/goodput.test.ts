import assert from 'node:assert/strict'
import { test } from 'node:test'
import { measureGoodput } from './goodput.ts'

test('responses that arrive after the measured interval do not count as goodput', () => {
  // A request arrives every 8 ms and one completes every 10 ms. All meet the deadline, some after the interval.
  const calls = Array.from({ length: 75 }, (_, n) => ({ dueMs: 8 * n, completedMs: 10 * n + 10 }))

  assert.deepEqual(measureGoodput(calls, { fromMs: 100, untilMs: 600 }), {
    goodput: 100,
    successRatio: 1,
  })
})

test('a response that misses the deadline counts as a failure', () => {
  const calls = [200, 201, 900, Infinity].map((completedMs) => ({ dueMs: 0, completedMs }))

  assert.deepEqual(measureGoodput(calls, { fromMs: 0, untilMs: 1_000 }), {
    goodput: 1,
    successRatio: 0.25,
  })
})
