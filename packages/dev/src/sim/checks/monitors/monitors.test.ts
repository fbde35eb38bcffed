/**
 * Tests that each monitor reports a violation just past its limit and none just within it. The
 * tests pass the messages of one edge to the monitors directly and advance the clock manually.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query } from '../../../../../../src/calls/model/contract.ts'
import { compensation } from '../../../../../../src/calls/model/compensation.ts'
import { edge } from '../../../../../../src/calls/model/edge.ts'
import { service } from '../../../../../../src/services/model/service.ts'
import { sql } from '../../../../../../src/core/model/executor.ts'
import { system } from '../../../../../../src/services/model/system.ts'
import type { TelemetryEvent } from '../../../../../../src/core/telemetry/events.ts'
import type {
  OutgoingRequest,
  WireResponse,
} from '../../../../../../src/core/base/world/network.ts'
import { z } from 'zod'
import { Incarnation, Process } from '../../kernel/process.ts'
import { Scheduler } from '../../kernel/scheduler.ts'
import { Trace } from '../../kernel/trace.ts'
import { Monitors } from './monitors.ts'
import type { MonitorViolation, ObservedMessage } from '../../kernel/monitor.ts'

const In = z.object({ id: z.string() })
const payments = contract('payments', {
  charge: command({ input: In, idempotencyKey: ({ id }) => id }),
  refund: compensation('charge'),
  book: command({ input: In, idempotencyKey: 'from-caller' }),
  rate: query({ input: In, output: In }),
})
const orders = contract('orders', { look: query({ input: In, output: In }) })
const database = sql({ migrations: new URL('./none/', import.meta.url) })
const shop = system('shop', {
  services: [
    service(orders, database, {
      uses: [
        edge(payments, { only: 'all', deadline: '3s', ops: { rate: { cache: { maxAge: '1s' } } } }),
      ],
      handlers: { look: ({ input }) => input },
    }),
    service(payments, database, {
      handlers: { charge: () => {}, refund: () => {}, book: () => {}, rate: ({ input }) => input },
    }),
  ],
})

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'

interface Fixture {
  readonly monitors: Monitors
  readonly violations: readonly MonitorViolation[]
  readonly createMessage: (headers: Record<string, string>, path?: string) => ObservedMessage
  readonly orders: Incarnation
  readonly advance: (ms: number) => Promise<void>
}

function createFixture(): Fixture {
  const violations: MonitorViolation[] = []
  const scheduler = new Scheduler(1, new Trace({ keepSteps: false }))
  const surroundings = {
    seed: 1,
    scheduler,
    connectNetwork: () => ({ send: async () => assert.fail(), listen: async () => assert.fail() }),
    onCrash: () => {},
    onViolation: () => {},
  }
  const process = (name: string): Process => new Process(name, () => {}, surroundings)
  const from = new Incarnation(process('orders'), 1, surroundings)
  const target = process('payments')
  const createMessage = (
    headers: Record<string, string>,
    path = '/payments/charge',
  ): ObservedMessage => {
    const request: OutgoingRequest = {
      method: 'POST',
      path,
      headers: { 'holdfast-deadline-ms': '100', ...headers },
      body: undefined,
      signal: new AbortController().signal,
      responseBytesMax: 1,
    }
    return { from, target, request }
  }
  return {
    monitors: new Monitors({
      system: shop,
      previousVersion: undefined,
      nowMs: () => scheduler.nowUs / 1_000,
      onViolation: (violation) => void violations.push(violation),
    }),
    violations,
    createMessage,
    orders: from,
    advance: async (ms) =>
      scheduler.run({
        untilUs: scheduler.nowUs + ms * 1_000,
        isDone: () => false,
        afterEvent: () => undefined,
      }),
  }
}

const createResponse = (status: number, headers: Record<string, string> = {}): WireResponse => ({
  status,
  headers,
  body: new Uint8Array(),
})

/** Returns the headers of an attempt. A first attempt is identified only by its span ID. */
function attemptHeaders(call: string, attempt: number): Record<string, string> {
  const callId = call.padStart(16, '0')
  if (attempt === 1) return { traceparent: `00-${'1'.repeat(32)}-${callId}-01` }
  return { 'holdfast-call-id': callId, 'holdfast-attempt': String(attempt) }
}

test('retries-are-counted-per-process: a misrouted first attempt counts as a call on the intended edge', () => {
  const { monitors, violations, createMessage } = createFixture()
  const wrongTarget = { name: 'ledger', service: 'ledger' }
  for (let call = 0; call < 11; call += 1) {
    const first = createMessage(attemptHeaders(`c${call}`, 1))
    const { target: intended } = first
    monitors.onSend({ ...first, target: wrongTarget, intended })
    monitors.onCallEnd({ ...first, target: wrongTarget, intended }, createResponse(503))
    monitors.onSend(createMessage(attemptHeaders(`c${call}`, 2)))
  }

  assert.deepEqual(violations, [])
})

test('retries-are-counted-per-process: retries are a violation only when they exceed the budget', async () => {
  const { monitors, violations, createMessage } = createFixture()
  const fail = (callId: string, attempt: number): void => {
    const seen = createMessage(attemptHeaders(callId, attempt))
    monitors.onSend(seen)
    monitors.onCallEnd(seen, 'HF_CONNECTION_LOST')
  }
  for (let call = 0; call < 10; call += 1) fail(`c${call}`, 1)

  for (let call = 0; call < 10; call += 1) fail(`c${call}`, 2)
  fail('c0', 3)
  assert.equal(violations.length, 0)
  fail('c1', 3)

  assert.equal(violations[0]?.check, 'retries stay within the budget of their edge')
  assert.match(violations[0]?.detail ?? '', /^orders>payments sent 12 retries with 10 calls/)
})

test('retry-counts-favor-the-caller: each call gets one free retry of an attempt that was not sent', async () => {
  const { monitors, violations, createMessage } = createFixture()

  for (let call = 0; call < 100; call += 1) {
    const [first, second] = [1, 2].map((attempt) =>
      createMessage(attemptHeaders(`c${call}`, attempt)),
    )
    assert.ok(first && second)
    monitors.onSend(first)
    monitors.onCallEnd(first, 'HF_CALL_NOT_SENT')
    monitors.onSend(second)
  }

  assert.equal(violations.length, 0)
})

test('retry-after-binds-one-call: a retry is a violation only before the Retry-After delay ends', async () => {
  const { monitors, violations, createMessage, advance } = createFixture()
  const refused = createResponse(503, { 'retry-after': '2' })
  const [first, second, third] = [1, 2, 3].map((attempt) =>
    createMessage(attemptHeaders('c', attempt)),
  )
  assert.ok(first && second && third)
  monitors.onSend(first)
  monitors.onCallEnd(first, refused)

  await advance(1_999)
  monitors.onSend(second)
  assert.equal(violations.length, 1)
  assert.match(violations[0]?.detail ?? '', /retried POST \/payments\/charge 1 ms before/)
  monitors.onCallEnd(second, refused)
  await advance(2_000)
  monitors.onSend(third)

  assert.equal(violations.length, 1)
})

test("latest-deadline-applies: a deadline that exceeds the caller's remaining time is a violation", async () => {
  const { monitors, violations, createMessage, orders: process, advance } = createFixture()
  monitors.onServe(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)
  await advance(300)

  monitors.onSend(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '700' }))
  assert.equal(violations.length, 0)
  monitors.onSend(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '702' }))

  assert.equal(violations[0]?.edge, 'orders>payments')
  assert.match(violations[0]?.detail ?? '', /702 ms, but the caller of orders has only 700 ms left/)
})

test('unprompted-calls-are-unchecked: a trace that returns to the process that started it sets no deadline', () => {
  const { monitors, violations, createMessage, orders: process } = createFixture()
  monitors.onSend(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }))
  monitors.onServe(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)

  monitors.onSend(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }))

  assert.deepEqual(violations, [])
})

test('cached-queries-are-unchecked: a cached query may use the full deadline of its edge', () => {
  const { monitors, violations, createMessage, orders: process } = createFixture()
  monitors.onServe(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)

  monitors.onSend(
    createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }, '/payments/rate'),
  )

  assert.deepEqual(violations, [])
})

test('latest-deadline-applies: an event delivery with the trace ID in its header also counts as a caller', () => {
  const { monitors, violations, createMessage, orders: process } = createFixture()
  monitors.onServe(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)
  const event = { traceparent: TRACE, 'holdfast-deadline-ms': '10000' }
  monitors.onServe(createMessage(event, '/holdfast/events'), process)

  monitors.onSend(createMessage({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }))

  assert.deepEqual(violations, [])
})

test('monitor-follows-key-scope: executing a key twice is a violation, but replaying its response is not', () => {
  const { monitors, violations, createMessage } = createFixture()
  const keyed = createMessage({ 'idempotency-key': '"k"', 'holdfast-caller': 'orders' })
  monitors.onResponse(keyed, createResponse(204))

  monitors.onResponse(keyed, createResponse(204, { 'idempotency-replayed': 'true' }))
  monitors.onResponse(keyed, createResponse(503))
  assert.equal(violations.length, 0)
  monitors.onResponse(
    createMessage({ 'idempotency-key': '"k"', 'holdfast-caller': 'who' }),
    createResponse(204),
  )

  assert.equal(violations[0]?.check, 'each idempotency key has at most one effect')
})

test('monitor-follows-key-scope: a key chosen by the caller is scoped to that caller', () => {
  const { monitors, violations, createMessage } = createFixture()
  const by = (caller: string): ObservedMessage =>
    createMessage({ 'idempotency-key': '"k"', 'holdfast-caller': caller }, '/payments/book')

  monitors.onResponse(by('one'), createResponse(204))
  monitors.onResponse(by('other'), createResponse(204))
  assert.equal(violations.length, 0)
  monitors.onResponse(by('one'), createResponse(204))

  assert.equal(violations.length, 1)
})

test('consuming an event twice is a violation, but a detected duplicate is not', () => {
  const { monitors, violations } = createFixture()
  for (const duplicate of [false, true]) monitors.onTelemetry(createConsumedEvent(duplicate))
  assert.equal(violations.length, 0)
  monitors.onTelemetry(createConsumedEvent(false))

  assert.match(violations[0]?.detail ?? '', /ledger consumed the event charged 7 twice/)
})

test('failover-resets-counted-effects: work that started before a failover does not count, even if it is reported later', async () => {
  const { monitors, violations, createMessage, orders: process, advance } = createFixture()
  const keyed = (): ObservedMessage =>
    createMessage({ 'idempotency-key': '"k"', 'holdfast-caller': 'orders' })
  const [late, again, twice] = [keyed(), keyed(), keyed()]
  monitors.onServe(late, process)
  await advance(10)
  for (const name of ['payments', 'ledger']) monitors.onFailover(name)
  monitors.onResponse(late, createResponse(204))
  monitors.onTelemetry(createConsumedEvent(false))
  await advance(10)

  monitors.onServe(again, process)
  monitors.onResponse(again, createResponse(204))
  monitors.onTelemetry(createConsumedEvent(false))
  assert.deepEqual(violations, [])
  monitors.onServe(twice, process)
  monitors.onResponse(twice, createResponse(204))
  monitors.onTelemetry(createConsumedEvent(false))

  assert.equal(violations.length, 2)
})

function createConsumedEvent(duplicate: boolean): TelemetryEvent {
  return {
    type: 'event.consumed',
    service: 'ledger',
    edge: 'payments>ledger',
    event: 'charged',
    id: '7',
    duplicate,
    durationMs: 1,
    traceId: 't',
  }
}

test('compensated-key-never-succeeds: a success is a violation only if its request began after the compensation', async () => {
  const { monitors, violations, createMessage, orders: server, advance } = createFixture()
  const serve = (name: string): ObservedMessage => {
    const message = createMessage({ 'idempotency-key': '"a"' }, `/payments/${name}`)
    monitors.onServe(message, server)
    return message
  }
  const earlier = serve('charge')
  monitors.onResponse(serve('refund'), createResponse(200))
  await advance(1)

  monitors.onResponse(earlier, createResponse(200))
  assert.equal(violations.length, 0)
  monitors.onResponse(serve('charge'), createResponse(200, { 'idempotency-replayed': 'true' }))

  assert.equal(violations[0]?.check, 'a compensated call does not succeed')
})
