/**
 * Goal: each monitor speaks when its rule is broken, and keeps silent when it nearly is. Method: the
 * messages of one arrow are shown to the ledger by hand, on a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  command,
  contract,
  edge,
  query,
  service,
  sql,
  system,
} from '../../../../holdfast/src/model/index.ts'
import type { Fact } from '../../../../holdfast/src/telemetry/index.ts'
import type { OutgoingRequest, WireResponse } from '../../../../holdfast/src/world/index.ts'
import { z } from 'zod'
import { Incarnation, Process } from '../process/process.ts'
import { Schedule } from '../time/scheduler.ts'
import { Trace } from '../trace.ts'
import { Ledger } from './monitors.ts'
import type { Breach, Sight } from './observed-message.ts'

const In = z.object({ id: z.string() })
const payments = contract('payments', {
  charge: command({ input: In, key: ({ id }) => id }),
  book: command({ input: In, key: 'from-caller' }),
  rate: query({ input: In, output: In }),
})
const orders = contract('orders', { look: query({ input: In, output: In }) })
const database = sql({ migrations: new URL('./none/', import.meta.url) })
const shop = system('shop', {
  services: [
    service(orders, database, {
      uses: [edge(payments, { deadline: '3s', ops: { rate: { cache: { fresh: '1s' } } } })],
      handle: { look: ({ input }) => input },
    }),
    service(payments, database, {
      handle: { charge: () => {}, book: () => {}, rate: ({ input }) => input },
    }),
  ],
})

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'

interface Books {
  readonly ledger: Ledger
  readonly breaches: readonly Breach[]
  readonly sight: (headers: Record<string, string>, path?: string) => Sight
  readonly orders: Incarnation
  readonly pass: (ms: number) => Promise<void>
}

function books(): Books {
  const breaches: Breach[] = []
  const schedule = new Schedule(1, new Trace({ keeps: false }))
  const surroundings = {
    seed: 1,
    schedule,
    networkOf: () => ({ send: async () => assert.fail(), listen: async () => assert.fail() }),
    died: () => {},
    violated: () => {},
  }
  const process = (name: string): Process => new Process(name, () => {}, surroundings)
  const from = new Incarnation(process('orders'), 1, surroundings)
  const target = process('payments')
  const sight = (headers: Record<string, string>, path = '/payments/charge'): Sight => {
    const request: OutgoingRequest = {
      method: 'POST',
      path,
      headers: { 'holdfast-deadline-ms': '100', ...headers },
      body: undefined,
      signal: new AbortController().signal,
      answerBytesMax: 1,
    }
    return { from, target, request }
  }
  return {
    ledger: new Ledger({
      system: shop,
      older: undefined,
      nowMs: () => schedule.nowUs / 1_000,
      breached: (breach) => void breaches.push(breach),
    }),
    breaches,
    sight,
    orders: from,
    pass: async (ms) =>
      schedule.run({
        untilUs: schedule.nowUs + ms * 1_000,
        isOver: () => false,
        between: () => undefined,
      }),
  }
}

const answer = (status: number, headers: Record<string, string> = {}): WireResponse => ({
  status,
  headers,
  body: new Uint8Array(),
})

/** What an attempt says about itself: the first has nothing but its span. */
function attemptOf(call: string, attempt: number): Record<string, string> {
  const callId = call.padStart(16, '0')
  if (attempt === 1) return { traceparent: `00-${'1'.repeat(32)}-${callId}-01` }
  return { 'holdfast-call-id': callId, 'holdfast-attempt': String(attempt) }
}

test('R1: a first attempt that a name led astray is a call of the arrow that it was meant for', () => {
  const { ledger, breaches, sight } = books()
  const strayed = { name: 'ledger', service: 'ledger' }
  for (let call = 0; call < 11; call += 1) {
    const first = sight(attemptOf(`c${call}`, 1))
    const { target: meant } = first
    ledger.sent({ ...first, target: strayed, meant })
    ledger.ended({ ...first, target: strayed, meant }, answer(503))
    ledger.sent(sight(attemptOf(`c${call}`, 2)))
  }

  assert.deepEqual(breaches, [])
})

test('R1: retries beyond floor, share and trickle are a breach, those within are none', async () => {
  const { ledger, breaches, sight } = books()
  const fail = (callId: string, attempt: number): void => {
    const seen = sight(attemptOf(callId, attempt))
    ledger.sent(seen)
    ledger.ended(seen, 'HF_CALL_LOST')
  }
  for (let call = 0; call < 10; call += 1) fail(`c${call}`, 1)

  for (let call = 0; call < 10; call += 1) fail(`c${call}`, 2)
  fail('c0', 3)
  assert.equal(breaches.length, 0)
  fail('c1', 3)

  assert.equal(breaches[0]?.sentence, 'retries stay within the budget of their edge')
  assert.match(breaches[0]?.detail ?? '', /^orders>payments sent 12 retries with 10 calls/)
})

test('R2: a retry of what was never sent is free, once for each call', async () => {
  const { ledger, breaches, sight } = books()

  for (let call = 0; call < 100; call += 1) {
    const [first, second] = [1, 2].map((attempt) => sight(attemptOf(`c${call}`, attempt)))
    assert.ok(first && second)
    ledger.sent(first)
    ledger.ended(first, 'HF_CALL_NOT_SENT')
    ledger.sent(second)
  }

  assert.equal(breaches.length, 0)
})

test('R3: an attempt before Retry-After is over is a breach, one after it is none', async () => {
  const { ledger, breaches, sight, pass } = books()
  const refused = answer(503, { 'retry-after': '2' })
  const [first, second, third] = [1, 2, 3].map((attempt) => sight(attemptOf('c', attempt)))
  assert.ok(first && second && third)
  ledger.sent(first)
  ledger.ended(first, refused)

  await pass(1_999)
  ledger.sent(second)
  assert.equal(breaches.length, 1)
  assert.match(breaches[0]?.detail ?? '', /repeated POST \/payments\/charge 1 ms before/)
  ledger.ended(second, refused)
  await pass(2_000)
  ledger.sent(third)

  assert.equal(breaches.length, 1)
})

test('D1: a call that has longer than its caller waits is a breach', async () => {
  const { ledger, breaches, sight, orders: process, pass } = books()
  ledger.served(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)
  await pass(300)

  ledger.sent(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '700' }))
  assert.equal(breaches.length, 0)
  ledger.sent(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '702' }))

  assert.equal(breaches[0]?.edge, 'orders>payments')
  assert.match(breaches[0]?.detail ?? '', /702 ms, but who asked orders waits only 700 ms more/)
})

test('D3: a question whose answer is kept is asked for all, and has the time of its edge', () => {
  const { ledger, breaches, sight, orders: process } = books()
  ledger.served(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)

  ledger.sent(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }, '/payments/rate'))

  assert.deepEqual(breaches, [])
})

test('D1: an event that has its trace in the header is a caller, too', () => {
  const { ledger, breaches, sight, orders: process } = books()
  ledger.served(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '1000' }), process)
  const event = { traceparent: TRACE, 'holdfast-deadline-ms': '10000' }
  ledger.served(sight(event, '/holdfast/events'), process)

  ledger.sent(sight({ traceparent: TRACE, 'holdfast-deadline-ms': '3000' }))

  assert.deepEqual(breaches, [])
})

test('E2: one key that is executed twice is a breach, a replayed one is none', () => {
  const { ledger, breaches, sight } = books()
  const keyed = sight({ 'idempotency-key': '"k"', 'holdfast-caller': 'orders' })
  ledger.answered(keyed, answer(204))

  ledger.answered(keyed, answer(204, { 'idempotency-replayed': 'true' }))
  ledger.answered(keyed, answer(503))
  assert.equal(breaches.length, 0)
  ledger.answered(sight({ 'idempotency-key': '"k"', 'holdfast-caller': 'who' }), answer(204))

  assert.equal(breaches[0]?.sentence, 'one key has one effect')
})

test('E2: a key that the caller chose is one of that caller', () => {
  const { ledger, breaches, sight } = books()
  const by = (caller: string): Sight =>
    sight({ 'idempotency-key': '"k"', 'holdfast-caller': caller }, '/payments/book')

  ledger.answered(by('one'), answer(204))
  ledger.answered(by('other'), answer(204))
  assert.equal(breaches.length, 0)
  ledger.answered(by('one'), answer(204))

  assert.equal(breaches.length, 1)
})

test('an event that is consumed twice is a breach, a duplicate that was noticed is none', () => {
  const { ledger, breaches } = books()
  for (const duplicate of [false, true]) ledger.heard(consumed(duplicate))
  assert.equal(breaches.length, 0)
  ledger.heard(consumed(false))

  assert.match(breaches[0]?.detail ?? '', /ledger consumed the event charged 7 twice/)
})

test('E4: what was begun before a database went back is lost, however late it is told', async () => {
  const { ledger, breaches, sight, orders: process, pass } = books()
  const keyed = (): Sight => sight({ 'idempotency-key': '"k"', 'holdfast-caller': 'orders' })
  const [late, again, twice] = [keyed(), keyed(), keyed()]
  ledger.served(late, process)
  await pass(10)
  for (const name of ['payments', 'ledger']) ledger.forget(name)
  ledger.answered(late, answer(204))
  ledger.heard(consumed(false))
  await pass(10)

  ledger.served(again, process)
  ledger.answered(again, answer(204))
  ledger.heard(consumed(false))
  assert.deepEqual(breaches, [])
  ledger.served(twice, process)
  ledger.answered(twice, answer(204))
  ledger.heard(consumed(false))

  assert.equal(breaches.length, 2)
})

function consumed(duplicate: boolean): Fact {
  return {
    fact: 'consumed',
    service: 'ledger',
    edge: 'payments>ledger',
    event: 'charged',
    id: '7',
    duplicate,
    tookMs: 1,
    traceId: 't',
  }
}
