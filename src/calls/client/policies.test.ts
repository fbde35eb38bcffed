/**
 * Tests that each policy of an edge has the expected effect on the requests sent and releases its
 * permits. The tests use scripted callees at one or more origins and a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../core/base/time/deadline.ts'
import type { HoldfastError } from '../../core/base/errors/error.ts'
import { edge } from '../model/edge.ts'
import { runInContext } from '../../core/telemetry/context.ts'
import { newTrace } from '../../core/telemetry/trace-context.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { pay, payments } from '../../../test/support/payments.ts'
import {
  respondAfter,
  charge,
  startInstances,
  startInstancesIn,
  json,
  loseConnection,
  notSent,
  problem,
  startScripted,
  neverRespond,
} from '../../../test/support/scripted-server.ts'

const balanceResponse = json(200, { cents: 5 })
const authorized = json(200, { authId: 'a1' })
const account = { account: 'a' }
const overloaded = problem(
  503,
  { code: 'HF_OVERLOADED', effect: 'none' },
  { 'holdfast-retry': 'elsewhere' },
)

/** An outcome of any operation. */
interface AnyOutcome {
  readonly kind: string
  readonly error?: HoldfastError
}

const codeOf = ({ kind, error }: AnyOutcome): string => error?.code ?? kind

test('the retry budget limits the extra load on a callee that is down', async () => {
  const { world, call } = await startScripted(loseConnection)
  const edgeWithoutBreaker = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { breaker: false } },
  })

  for (let index = 0; index < 100; index += 1)
    await world.run(call.outcome(edgeWithoutBreaker.balance, account))

  // The budget starts with ten retries and gains one every ten seconds.
  const refills = Math.ceil(world.clock.monotonicMs() / 10_000)
  assert.ok(world.network.sent.length >= 110)
  assert.ok(world.network.sent.length <= 110 + refills, `${world.network.sent.length} attempts`)
})

test('a failure that exhausted its retries has the retry hint `never`', async () => {
  const { world, call } = await startScripted(loseConnection)

  const outcome = await world.run(call.outcome(pay.balance, account))

  assert.equal(outcome.kind === 'unknown' && outcome.error.retryHint, 'never')
})

test('a failure with the retry hint `never` is not retried, and the hint is propagated', async () => {
  const exhausted = problem(
    502,
    { code: 'HF_CALL_FAILED', effect: 'none' },
    { 'holdfast-retry': 'never' },
  )
  const { world, call } = await startScripted(exhausted)

  const outcome = await world.run(call.outcome(pay.balance, account))

  assert.equal(outcome.kind === 'failed' && outcome.error.retryHint, 'never')
  assert.equal(world.network.sent.length, 1)
})

test('a circuit opens only for its own operation, rejects without sending, and later allows a trial call', async () => {
  const { world, call } = await startScripted(
    problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' }),
  )
  const callOnce = async (): Promise<AnyOutcome> => world.run(call.outcome(pay.balance, account))
  for (let index = 0; index < 20; index += 1) await callOnce()

  const open = await callOnce()
  const other = await world.run(call.outcome(pay.authorize, charge))
  const sentWhileOpen = world.network.sent.length
  await world.advance(1_300)
  const trial = await callOnce()

  assert.equal(codeOf(open), 'HF_CIRCUIT_OPEN')
  assert.equal(open.kind, 'failed')
  assert.equal(codeOf(other), 'HF_HANDLER_FAILED')
  assert.equal(sentWhileOpen, 21)
  assert.equal(codeOf(trial), 'HF_HANDLER_FAILED')
})

test('bulkhead rejections never open the circuit', async () => {
  const { world, call } = await startScripted(neverRespond)
  const limitedEdge = edge(payments, {
    only: 'all',
    deadline: '10s',
    concurrency: { perInstance: 1, queue: 0 },
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })
  const first = call.outcome(limitedEdge.balance, account)
  await world.advance(0)

  const rejected = await world.run(
    Promise.all(Array.from({ length: 60 }, async () => call.outcome(limitedEdge.balance, account))),
  )

  assert.deepEqual(new Set(rejected.map(codeOf)), new Set(['HF_BULKHEAD_FULL']))
  assert.equal(codeOf(await world.run(first)), 'HF_CALL_TIMEOUT')
})

test('caller errors and exceeded quotas never open the circuit', async () => {
  const wrong = problem(400, { code: 'HF_INPUT_INVALID', effect: 'none' })
  const throttled = problem(429, { code: 'HF_QUOTA_EXCEEDED', effect: 'none' })
  const { world, call } = await startScripted(wrong)
  const other = await startScripted(throttled)

  for (let index = 0; index < 60; index += 1) {
    assert.equal(codeOf(await world.run(call.outcome(pay.balance, account))), 'HF_INPUT_INVALID')
    const last = await other.world.run(other.call.outcome(pay.balance, account))
    assert.equal(codeOf(last), 'HF_QUOTA_EXCEEDED')
  }
})

test('the bulkhead limits the calls in flight, queues a few briefly, and rejects the rest', async () => {
  const { world, call } = await startScripted(neverRespond)
  const limitedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    concurrency: { perInstance: 2, queue: 1, queueTimeout: '40ms' },
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })

  const work = Promise.all([1, 2, 3, 4].map(() => call.outcome(limitedEdge.balance, account)))
  await world.advance(0)
  const sentAtOnce = world.network.sent.length
  await world.advance(39)
  const sentLater = world.network.sent.length
  const outcomes = await world.run(work)

  assert.deepEqual([sentAtOnce, sentLater], [2, 2])
  assert.deepEqual(outcomes.map(codeOf), [
    'HF_CALL_TIMEOUT',
    'HF_CALL_TIMEOUT',
    'HF_BULKHEAD_FULL',
    'HF_BULKHEAD_FULL',
  ])
  assert.deepEqual(
    outcomes.map(({ kind }) => kind),
    ['unknown', 'unknown', 'failed', 'failed'],
  )
  assert.equal(world.timersPending, 0)
})

test('a queued call is sent as soon as a bulkhead slot is free', async () => {
  const world: { now?: ManualWorld } = {}
  const slow = respondAfter(
    () => world.now ?? assert.fail('the world is not set'),
    20,
    balanceResponse,
  )
  const set = await startScripted(slow)
  world.now = set.world
  const limitedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    concurrency: 1,
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })

  const outcomes = await set.world.run(
    Promise.all([1, 2].map(() => set.call.outcome(limitedEdge.balance, account))),
  )

  assert.deepEqual(outcomes.map(codeOf), ['ok', 'ok'])
  assert.equal(set.world.clock.monotonicMs(), 40)
  const deadlines = set.world.network.sent.map(({ headers }) => headers['holdfast-deadline-ms'])
  assert.deepEqual(
    deadlines,
    ['1000', '980'],
    'the time in the queue is subtracted from the deadline',
  )
  assert.equal(set.world.timersPending, 0)
})

test('a retry goes to another endpoint, immediately if the first attempt had no effect', async () => {
  for (const seed of [1, 2, 3, 4, 5, 6, 7, 8]) {
    const handlers = [overloaded, overloaded, overloaded, overloaded]
    const { world, call, sentTo } = await startInstancesIn(new ManualWorld({ seed }), handlers)

    await world.run(call.outcome(pay.balance, account))

    assert.ok(sentTo().length > 1, `sent to ${sentTo()}`)
    assert.equal(new Set(sentTo()).size, sentTo().length, `sent to ${sentTo()}`)
  }
})

test('a draining instance sends callers to other instances, and its `Retry-After` applies only to itself', async () => {
  const draining = problem(
    503,
    { code: 'HF_DRAINING', effect: 'none' },
    { 'retry-after': '1', 'holdfast-retry': 'elsewhere' },
  )
  const { world, call, sentTo } = await startInstances(draining, balanceResponse)
  // The first call discovers both endpoints.
  await world.run(call.outcome(pay.balance, account))
  const beganMs = world.clock.monotonicMs()

  for (let index = 0; index < 20; index += 1)
    assert.deepEqual(await world.run(call(pay.balance, account)), { cents: 5 })

  assert.equal(world.clock.monotonicMs(), beganMs)
  assert.ok(sentTo().split('1').length - 1 <= 1, sentTo())
})

test('a failing endpoint is ejected without any call failing', async () => {
  const { world, call, sentTo } = await startInstances(notSent, balanceResponse, balanceResponse)

  for (let index = 0; index < 200; index += 1)
    assert.deepEqual(await world.run(call(pay.balance, account)), { cents: 5 })

  const toBroken = sentTo().split('1').length - 1
  assert.ok(toBroken <= 5, `${toBroken} attempts went to the broken endpoint`)
})

test('a slow attempt is hedged to another endpoint, and the slower attempt is canceled', async () => {
  const { world, call, sentTo } = await startInstances(neverRespond, balanceResponse)
  const hedged = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { hedge: '80ms', breaker: false } },
  })
  // The first call discovers the endpoints. Hedging needs two.
  await world.run(call.outcome(hedged.balance, account))
  const beganMs = world.clock.monotonicMs()
  const sentBefore = sentTo().length

  // The unresponsive endpoint's latency estimate decays after 20 s, so it is selected again and
  // hedged.
  for (let index = 0; index < 5; index += 1) {
    assert.deepEqual(await world.run(call(hedged.balance, account)), { cents: 5 })
    await world.advance(21_000)
  }

  const waitedMs = world.clock.monotonicMs() - beganMs - 105_000
  const hedges = sentTo().length - sentBefore - 5
  assert.ok(hedges >= 1, 'the unresponsive endpoint was never selected')
  assert.equal(Math.round(waitedMs), 80 * hedges)
  assert.equal(world.timersPending, 0)
})

test('1,000 identical concurrent calls send one request, and a cache hit sends none', async () => {
  const { world, call, telemetry } = await startScripted(balanceResponse)
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '10s' } } },
  })

  const outputs = await world.run(
    Promise.all(Array.from({ length: 1_000 }, async () => call(cachedEdge.balance, account))),
  )
  const hit = await world.run(call(cachedEdge.balance, account))
  await world.run(call(cachedEdge.balance, { account: 'b' }))

  assert.ok(outputs.every(({ cents }) => cents === 5))
  assert.deepEqual(hit, { cents: 5 })
  assert.equal(world.network.sent.length, 2)
  const attempts = telemetry.map((each) => (each.type === 'call.completed' ? each.attempts : 0))
  assert.equal(
    attempts.reduce((sum, each) => sum + each, 0),
    2,
  )
  assert.equal(world.timersPending, 0)
})

test('a waiter that times out does not affect the others, and the request is aborted after the last one leaves', async () => {
  const set: { world?: ManualWorld; isAborted?: boolean } = {}
  const slow: WireHandler = async (request) => {
    request.signal.addEventListener('abort', () => (set.isAborted = true))
    await new Promise<void>((resolve) => set.world?.timers.after(300, resolve))
    return balanceResponse(request)
  }
  const { world, call } = await startScripted(slow)
  set.world = world
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '10s' }, retry: { maxAttempts: 1 } } },
  })
  const within = async (ms: number, input: typeof account): Promise<AnyOutcome> =>
    runInContext(
      { trace: newTrace(world.random), deadline: Deadline.in(world.clock, ms), operation: 'test' },
      () => call.outcome(cachedEdge.balance, input),
    )

  const [shortCall, longCall] = await world.run(
    Promise.all([within(100, account), within(900, account)]),
  )
  const wasAborted = set.isAborted
  const singleCall = await world.run(within(100, { account: 'b' }))
  await world.advance(0)

  assert.deepEqual([codeOf(shortCall), codeOf(longCall)], ['HF_CALL_TIMEOUT', 'ok'])
  assert.equal(wasAborted, undefined)
  assert.equal(codeOf(singleCall), 'HF_CALL_TIMEOUT')
  assert.equal(set.isAborted, true)
  assert.equal(world.network.sent.length, 2)
})

test('a cached response is frozen, so one caller cannot change what the next one receives', async () => {
  const { world, call } = await startScripted(balanceResponse)
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '10s' } } },
  })

  const output: { cents: number } = await world.run(call(cachedEdge.balance, account))

  assert.throws(() => (output.cents = 9), TypeError)
})

test('a stale response is served as degraded when the callee fails, and an invalid response never replaces it', async () => {
  const { world, call } = await startScripted(
    balanceResponse,
    json(200, { cents: 'many' }),
    notSent,
  )
  const cache = { maxAge: '1s', staleWhileRevalidate: '1ms', staleIfError: '1m' } as const
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache, retry: { maxAttempts: 1 } } },
  })
  await world.run(call(cachedEdge.balance, account))

  await world.advance(2_000)
  const afterInvalid = await world.run(call.outcome(cachedEdge.balance, account))
  const afterOutage = await world.run(call.outcome(cachedEdge.balance, account))
  await world.advance(62_000)
  const tooOld = await world.run(call.outcome(cachedEdge.balance, account))

  const stale = { kind: 'ok', value: { cents: 5 }, degraded: true }
  assert.deepEqual(afterInvalid, stale)
  assert.deepEqual(afterOutage, stale)
  assert.equal(codeOf(tooOld), 'HF_CALL_NOT_SENT')
})

test('stale-while-revalidate serves the stale response immediately and sends one refresh request', async () => {
  const { world, call } = await startScripted(balanceResponse, json(200, { cents: 6 }))
  const cachedEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { cache: { maxAge: '1s' } } },
  })
  await world.run(call(cachedEdge.balance, account))
  await world.advance(1_500)

  const [first, second] = await world.run(
    Promise.all([call(cachedEdge.balance, account), call(cachedEdge.balance, account)]),
  )
  await world.advance(0)
  const third = await world.run(call(cachedEdge.balance, account))

  assert.deepEqual([first, second, third], [{ cents: 5 }, { cents: 5 }, { cents: 6 }])
  assert.equal(world.network.sent.length, 2)
})

test('the criticality header is sent only if the edge lowers the default', async () => {
  const { world, call } = await startScripted(authorized)
  const sheddableEdge = edge(payments, { only: 'all', deadline: '1s', criticality: 'sheddable' })

  await world.run(call(pay.authorize, charge))
  await world.run(call(sheddableEdge.authorize, charge))

  assert.deepEqual(
    world.network.sent.map(({ headers }) => headers['holdfast-criticality']),
    [undefined, 'sheddable'],
  )
})
