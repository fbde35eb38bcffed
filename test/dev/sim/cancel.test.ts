/**
 * Tests canceling delayed events in the simulator, where cancellations race with relays under faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, event, service, sql, subscribe, system } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'

const Order = z.object({ id: z.string() })
const orders = contract('orders', {
  place: command({ input: Order, idempotencyKey: ({ id }) => id }),
  pay: command({ input: Order, idempotencyKey: ({ id }) => id }),
  reminder: event({ payload: Order }),
})

// Both services use the table `seen`. In `orders`, `cents` is the number of canceled reminders.
const db = sql({ migrations: new URL('./audit/migrations/', import.meta.url) })
const INSERT = 'insert into seen (id, cents) values ($1, $2)'

const shop = system('shop', {
  services: [
    service(orders, db, {
      handlers: {
        place: ({ input, emit }) => emit.reminder(input, { delay: '300ms', cancelId: input.id }),
        pay: async ({ tx, input, emit }) => {
          await tx.query(INSERT, [input.id, await emit.reminder.cancel(input.id)])
        },
      },
    }),
    service(contract('mail', {}), db, {
      handlers: {},
      subscriptions: [
        subscribe(orders.reminder, async ({ tx, event: { id } }) => {
          await tx.query(INSERT, [id, 0])
        }),
      ],
    }),
  ],
})

test('a reminder is delivered if and only if it was not canceled', async () => {
  const results = new Set<unknown>()
  const result = await simulate(shop, {
    seeds: byLevel({ push: 3, full: 10 }),
    instances: { orders: 2 },
    workload: (world) =>
      world.concurrently(20, async (index) => {
        const [client, order] = [world.client(orders), { id: `o${index}` }]
        await client.place(order)
        await world.sleep(`${1 + world.random.integer(1_500)}ms`)
        await client.pay(order)
      }),
    finally: {
      'the result of `cancel` is true': async ({ sql: query }) => {
        const sent = new Set((await query('mail')`select id from seen`).map(({ id }) => id))
        for (const { id, cents } of await query('orders')`select id, cents from seen`) {
          results.add(cents)
          assert.equal(sent.has(id), cents === 0)
        }
      },
    },
  })

  assertProtected(result, ['crash', 'response-loss'])
  assert.deepEqual(results, new Set([0, 1]))
})
