import assert from 'node:assert/strict'
import { test } from 'node:test'
import { goodputOf } from './goodput.ts'

test('O1: a queue that is worked off after the load does not add to what the service can do', () => {
  // One comes each 8 ms, one is answered each 10: all of them in time, the last ones after the end.
  const arrivals = Array.from({ length: 75 }, (_, n) => ({ dueMs: 8 * n, answeredMs: 10 * n + 10 }))

  assert.deepEqual(goodputOf(arrivals, { fromMs: 100, untilMs: 600 }), { goodput: 100, share: 1 })
})

test('an answer that is late is worth as much as none', () => {
  const arrivals = [200, 201, 900, Infinity].map((answeredMs) => ({ dueMs: 0, answeredMs }))

  assert.deepEqual(goodputOf(arrivals, { fromMs: 0, untilMs: 1_000 }), { goodput: 1, share: 0.25 })
})
