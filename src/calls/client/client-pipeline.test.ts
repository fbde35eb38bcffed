/**
 * Tests the guarantees of an outgoing call by inspecting the requests that it sends to a scripted
 * callee, on a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../core/base/time/deadline.ts'
import { createServiceCallFactory } from '../../services/context/service-calls.ts'
import { clientStages } from './client-pipeline.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { edge } from '../model/edge.ts'
import { Refused } from '../../core/model/refused.ts'
import { runInContext } from '../../core/telemetry/context.ts'
import { newTrace } from '../../core/telemetry/trace-context.ts'
import type { ManualWorld } from '../../../test/support/manual-world.ts'
import { pay, payments, paymentsService, paymentsSystem } from '../../../test/support/payments.ts'
import {
  charge,
  json,
  loseConnection,
  notSent,
  ORIGIN,
  problem,
  startScripted,
  neverRespond,
} from '../../../test/support/scripted-server.ts'
import { workOf } from '../../services/context/service-work.ts'
import { HANDLER_OUTBOX } from '../../core/events/outbox/handler-outbox.ts'

const authorized = json(200, { authId: 'a1' })

test('the stages are in the expected order, and each explains its position', () => {
  assert.deepEqual(
    clientStages.map(({ name }) => name),
    [
      'telemetry',
      'declared',
      'input',
      'external request',
      'fallback',
      'deadline',
      'cache',
      'key',
      'attempts',
      'attempt span',
      'overrides',
      'retry-after',
      'breaker',
      'bulkhead',
      'endpoint',
      'attribution',
      'lowered deadline',
      'attempt deadline',
      'headers',
      'transport',
      'response validation',
    ],
  )
  assert.ok(clientStages.every(({ why }) => why.length > 40))
})

test('a call sends one POST with its deadline, key, caller and trace, and returns the typed output', async () => {
  const { world, call, telemetry } = await startScripted(authorized)

  const output = await world.run(call(pay.authorize, charge))

  assert.deepEqual(output, { authId: 'a1' })
  const [sent] = world.network.sent
  assert.equal(`${sent?.method} ${sent?.path}`, 'POST /payments/authorize')
  assert.deepEqual(JSON.parse(new TextDecoder().decode(sent?.body)), charge)
  assert.equal(sent?.headers['content-type'], 'application/json')
  assert.equal(sent?.headers['idempotency-key'], '"o1"')
  assert.equal(sent?.headers['holdfast-caller'], 'orders')
  // Every header costs time on every call, so headers with default values are omitted.
  assert.deepEqual(Object.keys(sent?.headers ?? {}), [
    'holdfast-deadline-ms',
    'holdfast-caller',
    'content-type',
    'traceparent',
    'holdfast-receipts',
    'idempotency-key',
  ])
  assert.match(sent?.headers['traceparent'] ?? '', /^00-[0-9a-f]{32}-[0-9a-f]{16}-00$/)
  assert.deepEqual(
    telemetry.map(
      (each) => each.type === 'call.completed' && [each.edge, each.outcome, each.attempts],
    ),
    [['orders>payments.authorize', 'ok', 1]],
  )
  assert.equal(world.timersPending, 0)
})

test('an input that does not match the contract is never sent', async () => {
  const { world, call } = await startScripted(authorized)

  // The cast simulates a caller written in plain JavaScript.
  const wrong = { orderId: 'o1', cents: 'many' } as unknown as typeof charge
  const outcome = await world.run(call.outcome(pay.authorize, wrong))

  assert.equal(outcome.kind, 'failed')
  assert.equal(outcome.kind === 'failed' && outcome.error.code, 'HF_INPUT_INVALID')
  assert.equal(world.network.sent.length, 0)
})

test('all attempts share one key, each has its own span, and retries refer to the span of the first', async () => {
  const { world, call, telemetry } = await startScripted(
    notSent,
    loseConnection,
    json(200, { count: 1 }),
  )

  await world.run(call(pay.pay, charge))

  const header = (name: string): (string | undefined)[] =>
    world.network.sent.map(({ headers }) => headers[name])
  assert.equal(new Set(header('idempotency-key')).size, 1)
  assert.match(header('idempotency-key')[0] ?? '', /^"[0-9a-f-]{36}"$/)
  assert.deepEqual(header('holdfast-attempt'), [undefined, '2', '3'])
  const spans = header('traceparent').map((each) => each?.slice(36, 52))
  assert.equal(new Set(spans).size, 3)
  assert.deepEqual(header('holdfast-call-id'), [undefined, spans[0], spans[0]])
  assert.deepEqual(
    telemetry.map((each) => each.type === 'call.completed' && each.attempts),
    [3],
  )
})

test('two calls without an explicit key get different keys', async () => {
  const { world, call } = await startScripted(json(200, { count: 1 }))

  await world.run(call(pay.pay, charge))
  await world.run(call(pay.pay, charge))

  const [first, second] = world.network.sent.map(({ headers }) => headers['idempotency-key'])
  assert.notEqual(first, second)
})

test('an explicit key is sent unchanged, and is rejected if the contract derives the key', async () => {
  const { world, call } = await startScripted(json(200, { count: 1 }))

  await world.run(call(pay.pay, charge, { idempotencyKey: 'say-"once"' }))
  const outcome = await world.run(call.outcome(pay.authorize, charge, { idempotencyKey: 'mine' }))

  assert.equal(world.network.sent[0]?.headers['idempotency-key'], String.raw`"say-\"once\""`)
  assert.equal(outcome.kind === 'failed' && outcome.error.code, 'HF_IDEMPOTENCY_KEY_INVALID')
  assert.equal(world.network.sent.length, 1)
})

test('the callee receives the deadline of the attempt, not that of the call', async () => {
  const { world, call } = await startScripted(neverRespond)

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.equal(outcome.kind, 'unknown')
  const deadlines = world.network.sent.map(({ headers }) => Number(headers['holdfast-deadline-ms']))
  assert.equal(deadlines[0], 600)
  assert.equal(deadlines.length, 2)
  const [, second = 0] = deadlines
  assert.ok(second > 300 && second < 400, `the second attempt got ${second} ms`)
  assert.ok(world.clock.monotonicMs() <= 1_000)
})

test('a command without a key gets the whole deadline for its one attempt', async () => {
  const { world, call } = await startScripted(json(200, { count: 1 }))

  await world.run(call(pay.ping, {}))

  assert.equal(world.network.sent[0]?.headers['holdfast-deadline-ms'], '1000')
  assert.equal(world.network.sent[0]?.headers['idempotency-key'], undefined)
})

test("a call inherits its caller's remaining time, minus a 10% reserve", async () => {
  const { world, call } = await startScripted(json(200, { count: 1 }))
  const trace = newTrace(world.random)
  const context = { trace, deadline: Deadline.in(world.clock, 100), operation: 'orders.place' }

  await world.run(runInContext(context, () => call(pay.ping, {})))

  const { headers = {} } = world.network.sent[0] ?? {}
  assert.equal(headers['holdfast-deadline-ms'], '90')
  assert.equal(headers['traceparent']?.slice(3, 35), trace.traceId)
})

test('a call with no time remaining is not sent', async () => {
  const { world, call } = await startScripted(authorized)
  const deadline = Deadline.in(world.clock, 2)
  const context = { trace: newTrace(world.random), deadline, operation: 'orders.place' }

  const outcome = await world.run(runInContext(context, () => call.outcome(pay.authorize, charge)))

  assert.equal(outcome.kind === 'failed' && outcome.error.code, 'HF_DEADLINE_EXPIRED')
  assert.equal(world.network.sent.length, 0)
})

test('a command without a key is not retried after its response is lost', async () => {
  const { world, call } = await startScripted(loseConnection, json(200, { count: 1 }))

  const outcome = await world.run(call.outcome(pay.ping, {}))

  assert.equal(outcome.kind === 'unknown' && outcome.error.code, 'HF_CONNECTION_LOST')
  assert.equal(world.network.sent.length, 1)
})

test('even with retries forced on, a command without a key is retried only if it was not sent', async () => {
  // `edge` does not allow this policy, so the test builds it by hand.
  const forced = { ...pay.ping, policy: { ...pay.ping.policy, attemptsMax: 3 } }
  const { world, call } = await startScripted(notSent, loseConnection, json(200, { count: 1 }))

  const outcome = await world.run(call.outcome(forced, {}))

  assert.equal(outcome.kind === 'unknown' && outcome.error.code, 'HF_CONNECTION_LOST')
  assert.equal(world.network.sent.length, 2)
})

test('a business error is not retried and reaches the caller as a typed value', async () => {
  const refusal = problem(422, { refusal: 'declined', data: { reason: 'broke' }, effect: 'none' })
  const { world, call } = await startScripted(refusal, authorized)

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.deepEqual(outcome, {
    kind: 'refused',
    refusal: { code: 'declined', data: { reason: 'broke' } },
  })
  assert.equal(world.network.sent.length, 1)
})

test('`call` throws a refusal as Refused and a failure as HoldfastError with the edge in its message', async () => {
  const refusal = problem(422, { refusal: 'declined', data: { reason: 'broke' } })
  const { world, call } = await startScripted(refusal, notSent)

  await assert.rejects(world.run(call(pay.authorize, charge)), (error) => {
    assert.ok(error instanceof Refused)
    assert.deepEqual([error.code, error.data], ['declined', { reason: 'broke' }])
    return true
  })
  await assert.rejects(world.run(call(pay.authorize, charge)), (error) => {
    assert.ok(isHoldfastError(error, 'HF_CALL_NOT_SENT'))
    assert.match(error.message, /^orders>payments\.authorize: the call was not sent/)
    return true
  })
})

test('the outcome stays unknown if an attempt may have had an effect and later attempts were not sent', async () => {
  const { world, call } = await startScripted(loseConnection, notSent)

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.equal(outcome.kind, 'unknown')
  assert.equal(outcome.kind === 'unknown' && outcome.error.effect, 'unknown')
  assert.equal(world.network.sent.length, 3)
})

test('no attempt starts before `Retry-After` has passed', async () => {
  const times: number[] = []
  const busy = problem(
    409,
    { code: 'HF_IDEMPOTENCY_KEY_IN_PROGRESS', effect: 'none' },
    { 'retry-after': '2' },
  )
  const slowEdge = edge(payments, { only: 'all', deadline: '10s' })
  const { world, call } = await startScripted(
    (request) => (times.push(world.clock.monotonicMs()), busy(request)),
    (request) => (times.push(world.clock.monotonicMs()), authorized(request)),
  )

  await world.run(call(slowEdge.authorize, charge))

  const [first = 0, second = 0] = times
  assert.ok(second - first >= 2_000, `the retry came after ${second - first} ms`)
  assert.ok(second - first <= 2_250)
})

test('a call fails immediately with the original error if a retry could not finish in time', async () => {
  const busy = problem(503, { code: 'HF_DRAINING', effect: 'none' }, { 'retry-after': '5' })
  const { world, call } = await startScripted(busy)

  const outcome = await world.run(call.outcome(pay.authorize, charge))

  assert.equal(outcome.kind === 'failed' && outcome.error.code, 'HF_DRAINING')
  assert.equal(world.network.sent.length, 1)
  assert.equal(world.clock.monotonicMs(), 0)
})

for (const [name, step, code] of [
  [
    'a caller error',
    problem(400, { code: 'HF_INPUT_INVALID', effect: 'none' }),
    'HF_INPUT_INVALID',
  ],
  [
    'a key reused with a different input',
    problem(422, { code: 'HF_IDEMPOTENCY_KEY_MISMATCH', effect: 'none' }),
    'HF_IDEMPOTENCY_KEY_MISMATCH',
  ],
  [
    'a bug in the callee',
    problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' }),
    'HF_HANDLER_FAILED',
  ],
  ['a 404 without problem details', json(404, {}), 'HF_CALL_CLIENT_ERROR'],
] as const) {
  test(`${name} is not retried`, async () => {
    const { world, call } = await startScripted(step)

    const outcome = await world.run(call.outcome(pay.authorize, charge))

    assert.equal(outcome.kind === 'failed' && outcome.error.code, code)
    assert.equal(world.network.sent.length, 1)
  })
}

test('canceling a call during backoff ends it immediately', async () => {
  const { world } = await startScripted(loseConnection)
  const service = paymentsService()
  const away = new AbortController()
  const consumer = { ...service, uses: [pay] }
  const serviceContext = createServiceContext(world, consumer)
  const work = createServiceCallFactory(serviceContext)
    .bind(away.signal)
    .outcome(pay.authorize, charge)
  await world.advance(0)

  away.abort(new Error('gone'))
  const outcome = await work

  assert.equal(outcome.kind === 'unknown' && outcome.error.code, 'HF_CONNECTION_LOST')
  assert.equal(world.network.sent.length, 1)
  assert.equal(world.timersPending, 0)
})

test('a call over an undeclared edge fails, even if the edge has a fallback', async () => {
  const { world } = await startScripted(authorized)
  const fallbackEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { authorize: { fallback: { authId: 'none' } } },
  })

  const outcome = await world.run(
    createServiceCallFactory(createServiceContext(world, paymentsService()))
      .bind(undefined)
      .outcome(fallbackEdge.authorize, charge),
  )

  assert.equal(outcome.kind === 'failed' && outcome.error.code, 'HF_CALL_UNDECLARED')
  assert.equal(world.network.sent.length, 0)
})

test('a fallback replaces the failure of an unreachable callee and is marked as degraded', async () => {
  const fallbackEdge = edge(payments, {
    only: 'all',
    deadline: '1s',
    ops: { balance: { fallback: { cents: 0 } }, authorize: { fallback: { authId: 'none' } } },
  })
  const { world, call } = await startScripted(
    notSent,
    notSent,
    notSent,
    problem(422, { refusal: 'declined', data: { reason: 'broke' } }),
    problem(400, { code: 'HF_INPUT_INVALID', effect: 'none' }),
  )

  const away = await world.run(call.outcome(fallbackEdge.balance, { account: 'a' }))
  const refused = await world.run(call.outcome(fallbackEdge.authorize, charge))
  const wrong = await world.run(call.outcome(fallbackEdge.authorize, charge))

  assert.deepEqual(away, { kind: 'ok', value: { cents: 0 }, degraded: true })
  assert.equal(refused.kind, 'refused')
  assert.equal(wrong.kind, 'failed')
})

function createServiceContext(
  world: ManualWorld,
  service: ReturnType<typeof paymentsService>,
): Parameters<typeof createServiceCallFactory>[0] {
  const declared = paymentsSystem(paymentsService())
  return {
    service,
    system: declared,
    work: workOf(declared, service),
    world,
    // A client needs no database. The test fails if it uses one.
    database: undefined as never,
    resolve: () => ORIGIN,
    onTelemetry: () => {},
    outbox: HANDLER_OUTBOX,
    wake: () => {},
  }
}

test('a call with an unknown option is not sent', async () => {
  const { world, call } = await startScripted(json(200, { count: 1 }))
  const options: object = { key: 'k' }

  const outcome = await world.run(call.outcome(pay.pay, charge, options))

  assert.ok(outcome.kind === 'failed')
  assert.equal(outcome.error.code, 'HF_DECLARATION_INVALID')
  assert.match(outcome.error.message, /unknown option 'key'. Valid options: idempotencyKey/)
  assert.equal(world.network.sent.length, 0)
})
