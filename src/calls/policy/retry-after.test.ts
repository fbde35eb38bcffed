/**
 * Tests that `Retry-After` holds all calls on an edge, and that a call waits only if it can still
 * be sent. Random sequences of holds, arrivals and departures are checked against a simple list of
 * expiry times.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { RetryAfterHold } from './retry-after.ts'

const HOLD_MS_MAX = 1_000
const WAITING_MAX = 3

const step = fc.record({
  laterMs: fc.nat({ max: 300 }),
  action: fc.constantFrom('hold', 'wait', 'wait', 'leave'),
  ms: fc.nat({ max: 2_000 }),
  roll: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
})

test('no call proceeds before every hold has expired or waits past its deadline', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const hold = new RetryAfterHold({ holdMsMax: HOLD_MS_MAX, waitingMax: WAITING_MAX })
      const ends: number[] = []
      let [nowMs, waiting] = [0, 0]
      for (const { laterMs, action, ms, roll } of steps) {
        nowMs += laterMs
        const holdMs = Math.max(0, ...ends.map((endMs) => endMs - nowMs))
        assert.equal(hold.remainingMs(nowMs), holdMs)
        if (action === 'hold') {
          hold.hold({ retryAfterMs: ms, nowMs })
          ends.push(nowMs + Math.min(ms, HOLD_MS_MAX))
        } else if (action === 'wait') {
          const waitMs = hold.tryWait({ nowMs, remainingMs: ms }, () => roll)
          if (waitMs !== undefined) {
            waiting += 1
            assert.ok(waitMs >= holdMs && waitMs < ms)
          } else assert.ok(waiting === WAITING_MAX || holdMs * 1.1 + 50 >= ms)
        } else if (waiting > 0) {
          hold.leave()
          waiting -= 1
        }
        assert.equal(hold.waiting(), waiting)
        assert.ok(waiting <= WAITING_MAX)
      }
    }),
  )
})

test('calls-wait-out-the-hold: a Retry-After of one year is capped at holdMsMax', () => {
  const hold = new RetryAfterHold({ holdMsMax: 30_000, waitingMax: 1 })

  hold.hold({ retryAfterMs: 365 * 86_400_000, nowMs: 5 })

  assert.deepEqual([hold.remainingMs(30_004), hold.remainingMs(30_005)], [1, 0])
})

test('holds-never-shorten: a later, shorter Retry-After does not shorten an existing hold', () => {
  const hold = new RetryAfterHold({ holdMsMax: 30_000, waitingMax: 1 })

  hold.hold({ retryAfterMs: 5_000, nowMs: 0 })
  hold.hold({ retryAfterMs: 1_000, nowMs: 1_000 })

  assert.equal(hold.remainingMs(1_000), 4_000)
})
