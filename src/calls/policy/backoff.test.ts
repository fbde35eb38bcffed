import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { BACKOFF_BASE_MS, BACKOFF_CAP_MS } from '../../core/model/limits.ts'
import { backoffMs, jitterRetryAfterMs } from './backoff.ts'

const roll = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })

test('backoff-delay-is-bounded: the delay is never negative and stays below a limit that doubles up to one second', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 60 }), roll, (retry, sample) => {
      const delayMs = backoffMs({ retry, roll: sample })

      assert.ok(delayMs >= 0)
      assert.ok(
        delayMs < Math.min(BACKOFF_CAP_MS, BACKOFF_BASE_MS * 2 ** (retry - 1)) || delayMs === 0,
      )
    }),
  )
})

test('the delays of a thousand callers that failed together are spread over the whole range', () => {
  const delays = Array.from({ length: 1_000 }, (_, n) => backoffMs({ retry: 3, roll: n / 1_000 }))

  const busiest = Math.max(
    ...Array.from(
      { length: 20 },
      (_, bin) => delays.filter((ms) => Math.floor(ms / 10) === bin).length,
    ),
  )

  assert.ok(
    busiest <= 51,
    `${busiest} of 1,000 callers retry within the same 10 ms of a 200 ms range`,
  )
})

test('jitter never shortens a Retry-After delay and adds at most one second', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 300_000 }), roll, (afterMs, sample) => {
      const delayMs = jitterRetryAfterMs({ afterMs, roll: sample })

      assert.ok(delayMs >= afterMs)
      assert.ok(delayMs <= afterMs + 1_000)
    }),
  )
  assert.notEqual(
    jitterRetryAfterMs({ afterMs: 1_000, roll: 0.1 }),
    jitterRetryAfterMs({ afterMs: 1_000, roll: 0.9 }),
  )
})
