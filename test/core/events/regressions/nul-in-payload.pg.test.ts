/**
 * A NUL or half of a surrogate pair in an event failed in PostgreSQL, with an error that named no field.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, contract, edge, service } from 'holdfast/services'
import { z } from 'zod'
import {
  database,
  received,
  startServices,
  type ValueSystem,
} from '../../../support/value-system.ts'

const Order = z.object({
  id: z.string(),
  note: z.string().optional(),
  labels: z.record(z.string(), z.array(z.string())).optional(),
})
const orders = contract('orders', {
  place: command({ input: Order }),
  echo: command({ input: Order, output: Order, idempotencyKey: ({ id }) => id }),
  placed: event({ payload: Order, orderingKey: ({ id }) => id.slice(0, 8) }),
})
const events: unknown[] = []
const provider = service(orders, database, {
  handlers: { place: ({ input, emit }) => emit.placed(input), echo: ({ input }) => input },
  subscriptions: [subscribe(orders.placed, ({ event: payload }) => void events.push(payload))],
})
const HALF = '🙂'.slice(0, 1)

describe('nul-in-payload', () => {
  let running: ValueSystem
  before(async () => {
    running = await startServices(provider)
  })
  after(async () => running[Symbol.asyncDispose]())
  const api = edge(orders, { only: 'all', deadline: '30s' })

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
      assert.ok(outcome.error.detail.includes(`orders.placed: ${message}`), outcome.error.detail)
    })
  }

  test('text that only looks like an escape is delivered', async () => {
    const order = { id: 'b', note: String.raw`\u0000 \ud83d 🙂` }

    await running.call(api.place, order)

    assert.deepEqual(await received(events, 1), [order])
  })

  test('calls and their stored responses carry both characters', async () => {
    const order = { id: 'c', note: `\0\n${HALF}` }

    assert.deepEqual(await running.call(api.echo, order), order)
    assert.deepEqual(await running.call(api.echo, order), order)
  })
})
