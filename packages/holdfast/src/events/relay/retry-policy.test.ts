import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError } from '../../base/errors/index.ts'
import { DELIVERIES_MAX } from '../../model/index.ts'
import type { Random } from '../../base/world/index.ts'
import { backoffMs, decideRetry } from './retry-policy.ts'

const jitter = (float: number): Random => ({
  float: () => float,
  bytes: (length) => new Uint8Array(length),
})

const decideWithRetryAfter = (retryAfterMs: number) =>
  decideRetry(
    new HoldfastError('HF_IDEMPOTENCY_KEY_IN_PROGRESS', { detail: '', retryAfterMs }),
    0,
    jitter(1),
  )

test('J1: a message is dead-lettered at its twelfth counted failure, and not before', () => {
  const failure = new Error('no')

  const decisions = Array.from({ length: DELIVERIES_MAX }, (_, n) =>
    decideRetry(failure, n, jitter(0.5)),
  )

  assert.deepEqual(
    decisions.map((each) => each.kind),
    [...Array.from({ length: 11 }, () => 'retry'), 'dead'],
  )
})

test('an unreachable consumer never causes a dead letter', () => {
  const failure = new HoldfastError('HF_CALL_NOT_SENT', { detail: 'refused' })

  assert.equal(decideRetry(failure, 1_000, jitter(0.5)).kind, 'unreachable')
})

test('J1: a consumer that stays unavailable causes no dead letter and leaves four attempts', () => {
  const unavailable = new HoldfastError('HF_DB_UNREACHABLE', {
    detail: 'the database is unreachable',
  })
  let attempts = 0

  for (let n = 0; n < 1_000; n += 1) {
    const verdict = decideRetry(unavailable, attempts, jitter(0.5))
    assert.equal(verdict.kind, 'retry')
    attempts = verdict.kind === 'retry' ? verdict.attempts : attempts
  }

  assert.equal(DELIVERIES_MAX - attempts, 4)
  assert.equal(decideRetry(new Error('poison'), DELIVERIES_MAX - 1, jitter(0.5)).kind, 'dead')
})

for (const code of [
  'HF_DB_LOCK_TIMEOUT',
  'HF_DB_CONFLICT',
  'HF_IDEMPOTENCY_KEY_IN_PROGRESS',
] as const) {
  test(`J1: ${code}, which another transaction causes, never dead-letters a message`, () => {
    const verdict = decideRetry(
      new HoldfastError(code, { detail: '' }),
      DELIVERIES_MAX - 1,
      jitter(0.5),
    )

    assert.equal(verdict.kind, 'retry')
  })
}

test('J2: the delay is random between 0 and a bound that doubles up to 30 s', () => {
  const bounds = [0, 1, 2, 7, 8, 40].map((failures) => backoffMs(failures, jitter(1)))

  assert.deepEqual(bounds, [200, 400, 800, 25_600, 30_000, 30_000])
  assert.equal(backoffMs(8, jitter(0)), 0)
})

test('J2: Retry-After is honored up to a limit', () => {
  assert.deepEqual(decideWithRetryAfter(5_000), {
    kind: 'retry',
    error: 'HF_IDEMPOTENCY_KEY_IN_PROGRESS: ',
    attempts: 1,
    delayMs: 5_000,
  })
  assert.deepEqual(decideWithRetryAfter(1e12), {
    kind: 'retry',
    error: 'HF_IDEMPOTENCY_KEY_IN_PROGRESS: ',
    attempts: 1,
    delayMs: 600_000,
  })
})

test('J3: the message of an arbitrary exception is not stored', () => {
  const verdict = decideRetry(new Error('password=hunter2'), 0, jitter(0))

  assert.equal(verdict.error, 'HF_EVENT_UNDELIVERED: Error')
})

test('J3: a long detail is truncated', () => {
  const failure = new HoldfastError('HF_HANDLER_FAILED', { detail: 'x'.repeat(5_000) })

  assert.equal(decideRetry(failure, 0, jitter(0)).error.length, 300)
})
