import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../base/errors/error.ts'
import { FailureStreaks } from './health.ts'

const denied = new HoldfastError('HF_DB_STATEMENT_FAILED', { detail: 'permission denied' })

function failingAt(timesMs: readonly number[], error: unknown = denied) {
  const time = { nowMs: 0 }
  const streaks = new FailureStreaks({ monotonicMs: () => time.nowMs, wallMs: () => 0 })
  for (const atMs of timesMs) {
    time.nowMs = atMs
    streaks.recordFailure('leases', error)
  }
  return { streaks, time }
}

test('only-lasting-failures-are-unhealthy: a short burst of failures, or a few isolated ones, is not reported', () => {
  assert.deepEqual(failingAt([0, 1, 2, 3, 4_999]).streaks.problems(), [])
  assert.deepEqual(failingAt([0, 30_000]).streaks.problems(), [])
  assert.deepEqual(failingAt([0, 50_000, 100_000]).streaks.problems(), [])
})

test('one-success-restores-health: persistent failures are reported until that activity succeeds', () => {
  const { streaks } = failingAt([0, 2_000, 5_000])

  streaks.recordSuccess('outbox')
  const reported = streaks.problems()
  streaks.recordSuccess('leases')

  assert.deepEqual(reported, [
    { subject: 'leases', reason: 'HF_DB_STATEMENT_FAILED: permission denied' },
  ])
  assert.deepEqual(streaks.problems(), [])
})

test('one-success-restores-health: an activity that is no longer attempted is no longer reported', () => {
  const { streaks, time } = failingAt([0, 2_000, 5_000])

  time.nowMs = 45_000

  assert.deepEqual(streaks.problems(), [])
})

test('the reason does not contain the address of an unreachable consumer', () => {
  const error = new HoldfastError('HF_CALL_NOT_SENT', { detail: 'http://10.0.0.7:4002 refused' })

  const [problem] = failingAt([0, 2_000, 5_000], error).streaks.problems()

  assert.match(problem?.reason ?? '', /^HF_CALL_NOT_SENT: \D+$/)
})
