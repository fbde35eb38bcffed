/**
 * A payload was validated before it became JSON, so a committed event could be impossible to consume.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, contract, edge, query, service } from 'holdfast/services'
import { z } from 'zod'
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

describe('values-that-json-changes', () => {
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
