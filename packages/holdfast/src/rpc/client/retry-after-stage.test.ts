/**
 * Goal: a callee that said 429 with `Retry-After` hears nothing over that edge until its time is over, and no
 * caller waits in vain. Method: providers that answer by a script, and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from '../../model/index.ts'
import { payments } from '../../../../../test/support/payments.ts'
import { charge, json, problem, scripted } from '../../../../../test/support/scripted.ts'

const balanced = json(200, { cents: 5 })
const authorized = json(200, { authId: 'a1' })
const account = { account: 'a' }
const inTwoSeconds = { 'retry-after': '2' }
const throttled = problem(429, { code: 'HF_QUOTA_EXCEEDED', effect: 'none' }, inTwoSeconds)
const once = { retry: 1 } as const
const pay = edge(payments, {
  deadline: '10s',
  concurrency: { inFlight: 1, queue: 2 },
  ops: { balance: { ...once, breaker: false }, authorize: { ...once, deadline: '1s' } },
})

test('Retry-After of a 429 holds all calls of the edge: who has the time waits for its end', async () => {
  const { world, call } = await scripted(throttled, balanced)
  await world.run(call.outcome(pay.balance, account))
  const heldAtMs = world.clock.monotonicMs()

  const later = call.outcome(pay.balance, account)
  await world.advance(1_999)
  const sentTooEarly = world.network.sent.length - 1
  const outcome = await world.run(later)

  assert.equal(sentTooEarly, 0)
  assert.equal(outcome.kind, 'done')
  const tookMs = world.clock.monotonicMs() - heldAtMs
  assert.ok(tookMs >= 2_000 && tookMs < 2_300, `${tookMs} ms`)
  assert.equal(world.timersPending, 0)
})

test('the time may be a date, and the clock of the callee says how far away that is', async () => {
  const headers = {
    date: 'Wed, 21 Oct 2015 07:28:00 GMT',
    'retry-after': 'Wed, 21 Oct 2015 07:28:03 GMT',
  }
  const { world, call } = await scripted(json(429, {}, headers), balanced)

  const outcome = await world.run(call.outcome(pay.balance, account))

  assert.equal('error' in outcome && outcome.error.retryAfterMs, 3_000)
})

test('W2: who cannot wait is told at once that nothing was sent, and when to come', async () => {
  const { world, call } = await scripted(throttled, authorized)
  await world.run(call.outcome(pay.balance, account))
  const heldAtMs = world.clock.monotonicMs()

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.ok('error' in outcome && outcome.kind === 'unsent')
  const { code, retryAfterMs, effect } = outcome.error
  assert.deepEqual([code, retryAfterMs, effect], ['HF_EDGE_PAUSED', 2_000, 'none'])
  assert.equal(world.clock.monotonicMs(), heldAtMs)
  assert.equal(world.network.sent.length, 1)
})

test('W1: neither a 503 of one instance nor a busy key holds anybody else', async () => {
  const shed = problem(
    503,
    { code: 'HF_OVERLOADED', effect: 'none' },
    { ...inTwoSeconds, 'holdfast-retry': 'elsewhere' },
  )
  const full = problem(503, { code: 'HF_DB_FULL', effect: 'none' }, inTwoSeconds)
  const busy = problem(409, { code: 'HF_KEY_BUSY', effect: 'none' }, inTwoSeconds)
  for (const answer of [shed, full, busy]) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other.
    const { world, call } = await scripted(answer, balanced)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await world.run(call.outcome(pay.balance, account))
    const beganMs = world.clock.monotonicMs()

    // oxlint-disable-next-line no-await-in-loop -- as above.
    const outcome = await world.run(call.outcome(pay.balance, account))

    assert.equal(outcome.kind, 'done')
    assert.equal(world.clock.monotonicMs(), beganMs)
  }
})

test('as many wait as may wait for a slot, and who leaves makes room at once', async () => {
  const { world, call } = await scripted(throttled, balanced)
  await world.run(call.outcome(pay.balance, account))
  const leaving = new AbortController()

  const first = call.outcome(pay.balance, account, { signal: leaving.signal })
  const second = call.outcome(pay.balance, account)
  const third = await world.run(call.outcome(pay.balance, account))
  leaving.abort(new Error('closed'))
  const left = await world.run(first)
  const fourth = call.outcome(pay.balance, account)
  const served = await world.run(Promise.all([second, fourth]))

  assert.ok('error' in third && third.error.code === 'HF_EDGE_PAUSED')
  assert.equal(left.kind, 'unsent')
  assert.deepEqual(
    served.map(({ kind }) => kind),
    ['done', 'done'],
  )
  assert.equal(world.timersPending, 0)
})

test('W3: the time of an attempt that waited begins when the pause is over', async () => {
  const { world, call } = await scripted(throttled, balanced)
  const thrice = edge(payments, {
    deadline: '10s',
    ops: { authorize: once, balance: { retry: 3 } },
  })
  await world.run(call.outcome(thrice.authorize, charge))

  await world.run(call.outcome(thrice.balance, account))

  // The first of several attempts has six tenths of the call's time; two seconds of that would be lost.
  const told = Number(world.network.sent[1]?.headers['holdfast-deadline-ms'])
  assert.equal(told, 6_000)
})
