/**
 * Goal: a callee that names a time is left alone by a whole edge, and nobody waits in vain. Method: any order
 * of words, arrivals and departures, against the plain list of what was said.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { Pause } from './retry-after.ts'

const HOLD_MS_MAX = 1_000
const WAITING_MAX = 3

const step = fc.record({
  laterMs: fc.nat({ max: 300 }),
  does: fc.constantFrom('hold', 'wait', 'wait', 'leave'),
  ms: fc.nat({ max: 2_000 }),
  roll: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
})

test('Z1 to Z4: nobody passes before each time that was named, nor waits past his own', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const pause = new Pause({ holdMsMax: HOLD_MS_MAX, waitingMax: WAITING_MAX })
      const ends: number[] = []
      let [nowMs, waiting] = [0, 0]
      for (const { laterMs, does, ms, roll } of steps) {
        nowMs += laterMs
        const leftMs = Math.max(0, ...ends.map((endMs) => endMs - nowMs))
        assert.equal(pause.leftMs(nowMs), leftMs)
        if (does === 'hold') {
          pause.hold({ retryAfterMs: ms, nowMs })
          ends.push(nowMs + Math.min(ms, HOLD_MS_MAX))
        } else if (does === 'wait') {
          const waitMs = pause.tryWait({ nowMs, remainingMs: ms }, () => roll)
          if (waitMs !== undefined) {
            waiting += 1
            assert.ok(waitMs >= leftMs && waitMs < ms)
          } else assert.ok(waiting === WAITING_MAX || leftMs * 1.1 + 50 >= ms)
        } else if (waiting > 0) {
          pause.leave()
          waiting -= 1
        }
        assert.equal(pause.waiting(), waiting)
        assert.ok(waiting <= WAITING_MAX)
      }
    }),
  )
})

test('Z1: a year is not waited for', () => {
  const pause = new Pause({ holdMsMax: 30_000, waitingMax: 1 })

  pause.hold({ retryAfterMs: 365 * 86_400_000, nowMs: 5 })

  assert.deepEqual([pause.leftMs(30_004), pause.leftMs(30_005)], [1, 0])
})

test('Z2: a shorter time that is named later does not end a longer one', () => {
  const pause = new Pause({ holdMsMax: 30_000, waitingMax: 1 })

  pause.hold({ retryAfterMs: 5_000, nowMs: 0 })
  pause.hold({ retryAfterMs: 1_000, nowMs: 1_000 })

  assert.equal(pause.leftMs(1_000), 4_000)
})
