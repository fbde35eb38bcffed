/**
 * Tests that a 429 with `Retry-After` stops all requests over the edge for that time, and that a
 * call waits only if its deadline allows. The tests use scripted callees and a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../model/edge.ts'
import { payments } from '../../../test/support/payments.ts'
import { charge, json, problem, startScripted } from '../../../test/support/scripted-server.ts'

const balanceResponse = json(200, { cents: 5 })
const authorized = json(200, { authId: 'a1' })
const account = { account: 'a' }
const inTwoSeconds = { 'retry-after': '2' }
const throttled = problem(429, { code: 'HF_QUOTA_EXCEEDED', effect: 'none' }, inTwoSeconds)
const singleAttempt = { retry: { maxAttempts: 1 } } as const
const pay = edge(payments, {
  only: 'all',
  deadline: '10s',
  concurrency: { perInstance: 1, queue: 2 },
  ops: {
    balance: { ...singleAttempt, breaker: false },
    authorize: { ...singleAttempt, deadline: '1s' },
  },
})

test('Retry-After on a 429 holds all calls over the edge, and a call with enough time waits', async () => {
  const { world, call } = await startScripted(throttled, balanceResponse)
  await world.run(call.outcome(pay.balance, account))
  const heldAtMs = world.clock.monotonicMs()

  const later = call.outcome(pay.balance, account)
  await world.advance(1_999)
  const sentTooEarly = world.network.sent.length - 1
  const outcome = await world.run(later)

  assert.equal(sentTooEarly, 0)
  assert.equal(outcome.kind, 'ok')
  const durationMs = world.clock.monotonicMs() - heldAtMs
  assert.ok(durationMs >= 2_000 && durationMs < 2_300, `${durationMs} ms`)
  assert.equal(world.timersPending, 0)
})

test("Retry-After can be a date, which is measured against the callee's clock", async () => {
  const headers = {
    date: 'Wed, 21 Oct 2015 07:28:00 GMT',
    'retry-after': 'Wed, 21 Oct 2015 07:28:03 GMT',
  }
  const { world, call } = await startScripted(json(429, {}, headers), balanceResponse)

  const outcome = await world.run(call.outcome(pay.balance, account))

  assert.equal('error' in outcome && outcome.error.retryAfterMs, 3_000)
})

test('unwaitable-call-is-not-sent: a call that cannot wait fails immediately with no effect and says when to retry', async () => {
  const { world, call } = await startScripted(throttled, authorized)
  await world.run(call.outcome(pay.balance, account))
  const heldAtMs = world.clock.monotonicMs()

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.ok('error' in outcome && outcome.kind === 'failed')
  const { code, retryAfterMs, effect } = outcome.error
  assert.deepEqual([code, retryAfterMs, effect], ['HF_EDGE_THROTTLED', 2_000, 'none'])
  assert.equal(world.clock.monotonicMs(), heldAtMs)
  assert.equal(world.network.sent.length, 1)
})

test('only-429-holds-the-edge: neither a 503 nor an idempotency key in use holds other calls', async () => {
  const shed = problem(
    503,
    { code: 'HF_OVERLOADED', effect: 'none' },
    { ...inTwoSeconds, 'holdfast-retry': 'elsewhere' },
  )
  const full = problem(503, { code: 'HF_DB_FULL', effect: 'none' }, inTwoSeconds)
  const busy = problem(
    409,
    { code: 'HF_IDEMPOTENCY_KEY_IN_PROGRESS', effect: 'none' },
    inTwoSeconds,
  )
  for (const response of [shed, full, busy]) {
    const { world, call } = await startScripted(response, balanceResponse)
    await world.run(call.outcome(pay.balance, account))
    const beganMs = world.clock.monotonicMs()

    const outcome = await world.run(call.outcome(pay.balance, account))

    assert.equal(outcome.kind, 'ok')
    assert.equal(world.clock.monotonicMs(), beganMs)
  }
})

test('the bulkhead queue size limits the waiting calls, and a canceled call frees its position immediately', async () => {
  const { world, call } = await startScripted(throttled, balanceResponse)
  await world.run(call.outcome(pay.balance, account))
  const controller = new AbortController()

  const first = call.outcome(pay.balance, account, { signal: controller.signal })
  const second = call.outcome(pay.balance, account)
  const third = await world.run(call.outcome(pay.balance, account))
  controller.abort(new Error('closed'))
  const canceled = await world.run(first)
  const fourth = call.outcome(pay.balance, account)
  const served = await world.run(Promise.all([second, fourth]))

  assert.ok('error' in third && third.error.code === 'HF_EDGE_THROTTLED')
  assert.equal(canceled.kind, 'failed')
  assert.deepEqual(
    served.map(({ kind }) => kind),
    ['ok', 'ok'],
  )
  assert.equal(world.timersPending, 0)
})

test("timeout-starts-after-the-hold: an attempt's timeout starts when the hold ends", async () => {
  const { world, call } = await startScripted(throttled, balanceResponse)
  const retryingEdge = edge(payments, {
    only: 'all',
    deadline: '10s',
    ops: { authorize: singleAttempt, balance: { retry: { maxAttempts: 3 } } },
  })
  await world.run(call.outcome(retryingEdge.authorize, charge))

  await world.run(call.outcome(retryingEdge.balance, account))

  // The first of several attempts gets 60% of the deadline. The two-second hold must not be
  // subtracted from that.
  const deadlineMs = Number(world.network.sent[1]?.headers['holdfast-deadline-ms'])
  assert.equal(deadlineMs, 6_000)
})
