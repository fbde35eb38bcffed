import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../base/errors/error.ts'
import { nodeClock } from '../base/world/node.ts'
import { CallQueue } from './call-queue.ts'

/** Each call takes a second. */
async function burst(length: number, fails: (index: number) => boolean) {
  const counts = { sent: 0, running: 0, runningMax: 0 }
  const queue = new CallQueue(5, { ...nodeClock, monotonicMs: () => counts.sent * 1_000 })
  const call = async (): Promise<void> => {
    counts.runningMax = Math.max(counts.runningMax, (counts.running += 1))
    await Promise.resolve()
    counts.running -= 1
    if (fails((counts.sent += 1))) throw new Error('failed')
  }
  await Promise.allSettled(Array.from({ length }, () => queue.run(call)))
  return counts
}

test('queued-calls-are-bounded: a burst waits for as long as calls succeed', async () => {
  assert.deepEqual(await burst(50_000, (index) => index % 100 === 0), {
    sent: 50_000,
    running: 0,
    runningMax: 5,
  })
})

test('stall-rejects-waiting-calls: an outage rejects the waiting calls without sending them', async () => {
  assert.ok((await burst(1_000, () => true)).sent <= 35)
})

test('stall-rejects-waiting-calls: calls that wait behind a lock are not told that the database is unreachable', async () => {
  let nowMs = 0
  const queue = new CallQueue(1, { ...nodeClock, monotonicMs: () => nowMs })
  const locked = queue.run(async () => {
    await Promise.resolve()
    nowMs = 30_000
    throw new HoldfastError('HF_DB_LOCK_TIMEOUT', { detail: 'the key is locked' })
  })
  const waiting = queue.run(async () => {})

  await Promise.all([
    assert.rejects(locked),
    assert.rejects(waiting, { code: 'HF_DB_LOCK_TIMEOUT', message: /was not sent/ }),
  ])
})
