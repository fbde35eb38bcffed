/**
 * A vendor's plain 503 made a dead letter after 74 seconds, which blocked its key and did not name the cause.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, external, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { runScript } from '../../support/scripted-simulation.ts'

const Order = z.object({ id: z.string(), customer: z.string() })
const vendor = contract('vendor', {
  record: command({
    input: Order,
    output: z.object({}),
    idempotencyKey: ({ id }) => id,
    http: { route: 'POST /orders' },
  }),
})
const toVendor = edge(vendor, { only: ['record'], deadline: '5s' })
const shop = contract('shop', {
  place: command({ input: Order }),
  placed: event({ payload: Order, orderingKey: ({ customer }) => customer }),
})

test('an event outlasts the outage, names its cause, and is delivered in order at its next retry', async () => {
  let isUp = false
  const handled: string[] = []
  const declared = service(shop, sql({ migrations: new URL('./', import.meta.url) }), {
    uses: [toVendor],
    handlers: { place: ({ emit, input }) => emit.placed(input) },
    subscriptions: [
      subscribe(
        shop.placed,
        withPrepare(
          ({ call, event: order }) => call(toVendor.record, order),
          ({ event: order }) => void handled.push(order.id),
        ),
      ),
    ],
  })
  const options = {
    stubs: { vendor: () => ({ fetch: () => Response.json({}, { status: isUp ? 200 : 503 }) }) },
    allow: { errors: [{ operation: 'shop<shop.placed', error: /503/ }] },
  }
  const store = system('store', { services: [declared], external: [external(vendor)] })
  await runScript(store, options, async ({ workload, db }) => {
    const { place } = workload.client(shop)
    await place({ id: 'during', customer: 'ada' })
    await sleep(200_000)
    const { rows } = await db.query<{ status: string; error: string; dueInMs: number }>(
      `select status, error, extract(epoch from wake_at - now())::float8 * 1000 as "dueInMs" from hf.waiting_event`,
    )
    const { status, error, dueInMs } = rows[0] ?? assert.fail()
    assert.equal(status, 'scheduled')
    assert.match(error, /vendor.*503/)

    isUp = true
    await place({ id: 'after', customer: 'ada' })
    await place({ id: 'other', customer: 'ben' })
    await sleep(dueInMs + 2_000)
    assert.deepEqual(handled, ['other', 'during', 'after'])
  })
})
