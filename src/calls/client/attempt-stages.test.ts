/**
 * Tests that circuit breakers and endpoint selection react only to the callee's own behavior. The
 * tests use scripted callees at one or more origins and a manual clock.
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
  notSent,
  problem,
  neverRespond,
} from '../../../test/support/scripted-server.ts'

const balanceResponse = json(200, { cents: 5 })
const declined = problem(422, { refusal: 'declined', data: { reason: 'no money' } })
const broken = problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' })
const account = { account: 'a' }

const codeOf = ({ kind, error }: { readonly kind: string; readonly error?: HoldfastError }) =>
  error?.code ?? kind

test('the circuit of an operation that takes 15 s closes again after an outage', async () => {
  const world = new ManualWorld()
  const slowHandler = respondAfter(() => world, 15_000, balanceResponse)
  let isDown = true
  const { call } = await startInstancesIn(world, [
    (request) => (isDown ? notSent(request) : slowHandler(request)),
  ])
  const llm = edge(payments, {
    only: 'all',
    deadline: '60s',
    ops: { balance: { retry: { maxAttempts: 1 } } },
  })
  const codes: string[] = []
  const callOnce = async (): Promise<void> => {
    codes.push(codeOf(await call.outcome(llm.balance, account)))
  }
  for (let index = 0; index < 20; index += 1) void callOnce()
  await world.advance(1_000)
  isDown = false

  for (let index = 0; index < 40; index += 1) {
    void callOnce()
    await world.advance(3_000)
  }

  assert.deepEqual(new Set(codes.slice(-5)), new Set(['ok']))
})

test('a retry gains no time from a pause of its process, whenever that begins', async () => {
  for (let pausedRead = 1; pausedRead <= 8; pausedRead += 1) {
    const world = new ManualWorld()
    const runningMs = world.clock.monotonicMs.bind(world.clock)
    const { call } = await startInstancesIn(world, [
      (request) => (world.network.sent.length === 1 ? notSent(request) : neverRespond(request)),
    ])
    let reads = 0
    let pausedAtMs = Number.NaN
    world.clock.monotonicMs = () => {
      if (world.network.sent.length > 0) reads += 1
      if (reads === pausedRead) pausedAtMs = runningMs()
      return runningMs() + (reads >= pausedRead ? 60_000 : 0)
    }

    await world.run(call.outcome(pay.balance, account))

    const afterPauseMs = runningMs() - pausedAtMs
    assert.ok(afterPauseMs < 500, `${afterPauseMs} ms after a pause at read ${pausedRead}`)
  }
})

/**
 * Sets up a callee that responds after 70 ms and a function that calls it with a given deadline.
 */
async function setUpShortDeadlines() {
  const world = new ManualWorld()
  const healthy = respondAfter(() => world, 70, balanceResponse)
  let handler: WireHandler = healthy
  const { call } = await startInstancesIn(world, [(request) => handler(request)])
  const callOnce = async (): Promise<string> => codeOf(await call.outcome(pay.balance, account))
  const within = async (ms: number): Promise<string> => {
    const deadline = Deadline.in(world.clock, ms)
    return world.run(
      runInContext({ trace: newTrace(world.random), deadline, operation: 'test' }, callOnce),
    )
  }
  const hang = (): void => {
    handler = neverRespond
  }
  /** Makes the callee enforce the deadlines that it receives. */
  const expire = (): void => {
    const expired = problem(504, { code: 'HF_DEADLINE_EXPIRED', effect: 'unknown' })
    handler = (request) => {
      const remainingMs = Number(request.headers['holdfast-deadline-ms'])
      return remainingMs > 70
        ? healthy(request)
        : respondAfter(() => world, remainingMs - 1, expired)(request)
    }
  }
  return { world, within, hang, expire }
}

test("calls with a deadline below the callee's latency do not open the circuit", async () => {
  const { within } = await setUpShortDeadlines()
  await within(900)

  for (let index = 0; index < 30; index += 1) assert.equal(await within(60), 'HF_CALL_TIMEOUT')

  assert.equal(await within(900), 'ok')
})

test('calls with a short deadline do not open the circuit if the callee reports the timeout first', async () => {
  const { within, expire } = await setUpShortDeadlines()
  await within(900)
  expire()

  for (let index = 0; index < 30; index += 1) assert.equal(await within(60), 'HF_DEADLINE_EXPIRED')

  assert.equal(await within(900), 'ok')
})

test('a callee that hangs opens the circuit even if all calls have short deadlines', async () => {
  const { world, within, hang } = await setUpShortDeadlines()
  await within(900)
  hang()

  const codes = new Set<string>()
  for (let index = 0; index < 500; index += 1) {
    codes.add(await within(60))
    await world.advance(1)
  }

  assert.ok(codes.has('HF_CIRCUIT_OPEN'), [...codes].join(' '))
})

test('an instance that sheds one request keeps receiving other requests', async () => {
  const shed = problem(
    503,
    { code: 'HF_OVERLOADED', effect: 'none' },
    { 'holdfast-retry': 'elsewhere', 'retry-after': '1' },
  )
  let requests = 0
  const { world, call, sentTo } = await startInstances((request) => {
    requests += 1
    return requests === 1 ? shed(request) : balanceResponse(request)
  }, balanceResponse)

  for (let index = 0; index < 60; index += 1)
    assert.deepEqual(await world.run(call(pay.balance, account)), { cents: 5 })

  const toOne = sentTo().split('1').length - 1
  assert.ok(toOne > 15, sentTo())
})

test("business errors count toward an endpoint's latency", async () => {
  const world = new ManualWorld()
  const refusing = [300, 10].map((ms) => respondAfter(() => world, ms, declined))
  const { call, sentTo } = await startInstancesIn(world, refusing)

  for (let index = 0; index < 30; index += 1)
    assert.equal(codeOf(await world.run(call.outcome(pay.authorize, charge))), 'refused')

  assert.ok(sentTo().split('1').length - 1 <= 2, sentTo())
})

test('immediate rejections by an open circuit do not shorten the hedge delay', async () => {
  const world = new ManualWorld()
  const healthy = respondAfter(() => world, 50, balanceResponse)
  let handler: WireHandler = broken
  const delegate: WireHandler = (request) => handler(request)
  const { call, sentTo } = await startInstancesIn(world, [delegate, delegate])
  const hedged = edge(payments, { only: 'all', deadline: '1s', ops: { balance: { hedge: true } } })
  const callOnce = async (): Promise<string> =>
    codeOf(await world.run(call.outcome(hedged.balance, account)))
  for (let index = 0; index < 200; index += 1) await callOnce()
  handler = healthy
  await world.advance(1_100)
  const sentBefore = sentTo().length

  for (let index = 0; index < 20; index += 1) assert.equal(await callOnce(), 'ok')

  assert.equal(sentTo().length - sentBefore, 20)
})

test('a hedged call that is already canceled is not sent', async () => {
  const { world, call } = await startInstances(balanceResponse, balanceResponse)
  const hedged = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { hedge: '80ms' } },
  })
  // The first call discovers the endpoints. Hedging needs two.
  await world.run(call(hedged.balance, account))
  const signal = AbortSignal.abort()

  const codes = [hedged, pay].map(async ({ balance }) =>
    codeOf(await call.outcome(balance, account, { signal })),
  )

  assert.deepEqual(await world.run(Promise.all(codes)), ['HF_CALL_NOT_SENT', 'HF_CALL_NOT_SENT'])
})
