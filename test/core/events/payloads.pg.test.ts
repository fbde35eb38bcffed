/**
 * A payload arrives as it was when it was emitted. One that JSON or PostgreSQL cannot hold is rejected before the
 * commit, with the path of its field. The inputs and outputs of calls follow the same rules.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, connectSystem, contract, edge, query, service, system } from 'holdfast/services'
import { z } from 'zod'
import { createEmitter } from '../../../src/core/events/outbox/emit-buffer.ts'
import { upcastPayload } from '../../../src/core/events/envelope/upcast.ts'
import { database, received, startServices, type ValueSystem } from '../../support/value-system.ts'
import { holdfast } from '../../support/holdfast.ts'

const circular: Record<string, unknown> = {}
circular['self'] = circular
const rejected: Readonly<Record<string, readonly [value: unknown, message: RegExp]>> = {
  date: [new Date(0), /value: this Date would arrive as a string\. Declare/],
  set: [new Set(['a']), /value: JSON cannot hold a Set\. Declare an array/],
  map: [{ inner: new Map([['a', 1]]) }, /value\.inner: JSON cannot hold a Map/],
  bytes: [Buffer.from('a'), /value: JSON cannot hold bytes/],
  bigint: [1n, /value: JSON cannot hold a bigint/],
  infinity: [[1, Infinity], /value\.1: JSON cannot hold Infinity/],
  hole: [['a', undefined], /value\.1: undefined in an array/],
  instance: [new URL('http://a'), /value: an instance of URL/],
  circular: [circular, /value\.self\.self.*circular/],
  prototype: [JSON.parse('{"__proto__":1}'), /value\.__proto__: the key/],
}
const Anything = z.object({ value: z.unknown() })
const Times = z.object({ date: z.date(), coerced: z.coerce.date(), text: z.iso.datetime() })
const orders = contract('orders', {
  send: command({
    input: z.object({ name: z.string(), as: z.enum(['event', 'output', 'error']) }),
    output: Anything.optional(),
    refuses: { no: Anything },
  }),
  take: command({ input: Anything }),
  count: query({ input: z.object({}), output: z.int() }),
  now: command({ input: z.object({}), output: Times }),
  huge: command({ input: z.object({}), output: z.string() }),
  store: command({ input: z.object({}) }),
  sent: event({ payload: Anything }),
  timed: event({ payload: Times, orderingKey: ({ date }) => date.toISOString() }),
})
const events: unknown[] = []
const provider = service(orders, database, {
  handlers: {
    send: async ({ tx, input, emit, refuse }) => {
      const payload = { value: rejected[input.name]?.[0] }
      await tx.query("insert into writes values ('send')")
      if (input.as === 'error') return refuse.no(payload)
      if (input.as === 'event') emit.sent(payload)
      return input.as === 'output' ? payload : undefined
    },
    take: () => {},
    count: async ({ tx }) => (await tx.query('select from writes')).rows.length,
    now: async ({ tx, emit }) => {
      const { rows } = await tx.query<z.input<typeof Times>>(
        'select t as date, t as coerced, t as text, t as extra from to_timestamp(1) as t',
      )
      assert.ok(rows[0] !== undefined)
      emit.timed(rows[0])
      return rows[0]
    },
    huge: async ({ tx }) => {
      await tx.query("insert into writes values ('huge')")
      return 'x'.repeat(9_000_000)
    },
    store: async ({ tx }) =>
      void (await holdfast.in(tx).runOnce('key', async () => ({ at: new Date(0) }))),
  },
  subscriptions: [
    subscribe(orders.sent, () => {}),
    subscribe(orders.timed, ({ event: payload }) => void events.push(payload)),
  ],
})

describe('values that JSON would change', () => {
  let running: ValueSystem
  before(async () => {
    running = await startServices(provider)
  })
  after(async () => running[Symbol.asyncDispose]())
  const api = edge(orders, { only: 'all', deadline: '30s', ops: { send: { breaker: false } } })

  for (const [name, [value, message]] of Object.entries(rejected)) {
    for (const as of ['event', 'output', 'error'] as const) {
      test(`${name} in an ${as} is rejected before the commit, with its path`, async () => {
        assert.equal((await running.call.outcome(api.send, { name, as })).kind, 'failed')

        assert.match(running.failures.at(-1) ?? '', message)
        assert.equal(await running.call(api.count, {}), 0)
      })
    }
    test(`${name} in an input is not sent`, async () => {
      await assert.rejects(running.call(api.take, { value }), { code: 'HF_INPUT_INVALID', message })
    })
  }

  test('a Date from a database row arrives as the type that the schema declares', async () => {
    const date = new Date(1_000)
    const expected = { date, coerced: date, text: date.toISOString() }

    assert.deepEqual(await running.call(api.now, {}), expected)
    assert.deepEqual(await received(events, 1), [expected])
  })

  test('an output that is too large for its caller is rejected before the commit', async () => {
    assert.equal((await running.call.outcome(api.huge, {})).kind, 'failed')

    assert.equal(await running.call(api.count, {}), 0)
  })

  test('`runOnce` rejects a result that a replay would change', async () => {
    assert.equal((await running.call.outcome(api.store, {})).kind, 'failed')

    assert.match(running.failures.at(-1) ?? '', /at: this Date would arrive as a string/)
  })
})

const Order = z.object({
  id: z.string(),
  note: z.string().optional(),
  labels: z.record(z.string(), z.array(z.string())).optional(),
})
const notes = contract('notes', {
  place: command({ input: Order }),
  echo: command({ input: Order, output: Order, idempotencyKey: ({ id }) => id }),
  placed: event({ payload: Order, orderingKey: ({ id }) => id.slice(0, 8) }),
})
const deliveredNotes: unknown[] = []
const noteService = service(notes, database, {
  handlers: { place: ({ input, emit }) => emit.placed(input), echo: ({ input }) => input },
  subscriptions: [
    subscribe(notes.placed, ({ event: payload }) => void deliveredNotes.push(payload)),
  ],
})
const HALF = '🙂'.slice(0, 1)

describe('text that PostgreSQL cannot store', () => {
  let running: ValueSystem
  before(async () => {
    running = await startServices(noteService)
  })
  after(async () => running[Symbol.asyncDispose]())
  const api = edge(notes, { only: 'all', deadline: '30s' })

  for (const [name, order, message] of [
    ['a NUL', { id: 'a', note: 'x\0y' }, 'note: the text contains a NUL'],
    ['a lone surrogate', { id: 'a', labels: { a: [HALF] } }, 'labels.a.0: the text contains half'],
    ['a NUL in a key', { id: 'a', labels: { '\0': [] } }, String.raw`labels.\u0000: the key`],
    ['an ordering key that splits an emoji', { id: 'thanks 🙂' }, 'the ordering key contains half'],
  ] as const) {
    test(`${name} is rejected with the names of the event and the field`, async () => {
      const outcome = await running.call.outcome(api.place, Order.parse(order))

      assert.ok(outcome.kind === 'failed')
      assert.equal(outcome.error.code, 'HF_EVENT_INVALID')
      assert.ok(outcome.error.detail.includes(`notes.placed: ${message}`), outcome.error.detail)
    })
  }

  test('text that only looks like an escape is delivered', async () => {
    const order = { id: 'b', note: String.raw`\u0000 \ud83d 🙂` }

    await running.call(api.place, order)

    assert.deepEqual(await received(deliveredNotes, 1), [order])
  })

  test('calls and their stored responses carry both characters', async () => {
    const order = { id: 'c', note: `\0\n${HALF}` }

    assert.deepEqual(await running.call(api.echo, order), order)
    assert.deepEqual(await running.call(api.echo, order), order)
  })
})

const Count = z.object({ n: z.int(), seen: z.array(z.int()) })
const counter = contract('counter', {
  count: command({ input: z.object({}) }),
  echo: command({ input: Count.refine(async () => true), output: Count }),
  counted: event({ payload: Count, orderingKey: () => 'one' }),
  checked: event({
    payload: Count.refine(async ({ n }) => n > 0),
    orderingKey: ({ n }) => `key-${n}`,
  }),
})

test('emit and call capture a value when they are called, also in a caller-managed transaction', async () => {
  const counts: unknown[] = []
  const counting = service(counter, database, {
    handlers: {
      count: async ({ tx, emit }) => {
        const payload = { n: 0, seen: [0] }
        for (payload.n = 1; payload.n <= 2; payload.n += 1) {
          emit.counted(payload)
          payload.seen.push(payload.n)
        }
        const written = connectSystem(system('values', { services: [counting] }))
          .in(tx)
          .emit(counter.counted, payload)
        payload.n = 99
        await written
      },
      echo: ({ input }) => input,
    },
    subscriptions: [subscribe(counter.counted, ({ event: payload }) => void counts.push(payload))],
  })
  await using running = await startServices(counting)
  const api = edge(counter, { only: 'all', deadline: '30s' })
  const input = { n: 1, seen: [] }

  const echoed = running.call(api.echo, input)
  input.n = 2
  await running.call(api.count, {})

  assert.deepEqual(await echoed, { n: 1, seen: [] })
  // The outbox writes its row at once, and `emit` at the commit.
  assert.deepEqual(await received(counts, 3), [
    { n: 3, seen: [0, 1, 2] },
    { n: 1, seen: [0] },
    { n: 2, seen: [0, 1] },
  ])
})

test('an asynchronous schema and the ordering key see the captured payload', async () => {
  const emitted = createEmitter(counter)
  const payload = { n: 1, seen: [1] }

  emitted.emit['checked']?.(payload)
  payload.n = -1
  payload.seen.pop()

  assert.partialDeepStrictEqual(await emitted.collect(), [
    { key: 'key-1', payload: { n: 1, seen: [1] } },
  ])
})

test('an invalid payload throws from emit, or before the commit if the schema is asynchronous', async () => {
  const emitted = createEmitter(counter)

  assert.throws(() => emitted.emit['counted']?.({ n: 1.5, seen: [] }), { code: 'HF_EVENT_INVALID' })
  emitted.emit['checked']?.({ n: 0, seen: [] })

  await assert.rejects(emitted.collect(), { code: 'HF_EVENT_INVALID' })
})

test('an upcaster that modifies its argument does not change the event that is retried', () => {
  const upcast = { 1: (old: unknown) => Object.assign(Object(old), { n: Object(old).n * 100 }) }
  const { counted } = contract('counter', {
    counted: event({ payload: Count, version: 2, upcast }),
  })
  const envelope = {
    edge: 'counter>counter',
    event: 'counter.counted',
    id: 'id',
    key: '',
    time: '2026-01-01T00:00:00.000Z',
    traceparent: '',
    source: 'counter',
    payload: { n: 5 },
  }

  upcastPayload(envelope, counted)

  assert.deepEqual(upcastPayload(envelope, counted), { n: 500 })
})
