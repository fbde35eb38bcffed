/** Events outlast a broken handler, and a vendor that is down or slow. In virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { event, subscribe, withPrepare } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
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

test("an event outlasts a vendor's outage, names its cause, and is delivered in order at its next retry", async () => {
  let isUp = false
  const handled: string[] = []
  const declared = service(shop, sql(), {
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

const MailOrder = z.object({ id: z.string(), wantsMail: z.boolean() })
const mailShop = contract('shop', {
  place: command({ input: MailOrder }),
  placed: event({ payload: MailOrder, orderingKey: ({ id }) => id }),
})

for (const [count, hasSuccess] of [
  [4, false],
  [10, true],
] as const)
  test(`${count} events are handled once their handler is repaired${hasSuccess ? ', although another one has succeeded meanwhile' : ''}`, async () => {
    let isBroken = false
    const sent: string[] = []
    const declared = service(mailShop, sql(), {
      handlers: { place: ({ input, emit }) => emit.placed(input) },
      subscriptions: [
        subscribe(mailShop.placed, ({ event: { id, wantsMail } }) => {
          if (!wantsMail) return
          if (isBroken) throw new Error('temporarily broken')
          sent.push(id)
        }),
      ],
    })
    await using app = await startTestSystem(system('store', { services: [declared] }), {
      allow: { errors: [{ operation: 'shop<shop.placed', error: /temporarily broken/ }] },
    })
    const { place } = app.client(mailShop)
    const ids = Array.from({ length: count }, (_, n) => `order-${n}`)
    isBroken = true
    for (const id of ids) await place({ id, wantsMail: true })
    await app.advance('30s')
    if (hasSuccess) await place({ id: 'ignored', wantsMail: false })
    for (let n = 0; n < 9; n += 1) await app.advance('30s')
    isBroken = false
    await app.advance('10m')
    assert.deepEqual(sent.toSorted(), ids.toSorted())
  })

const bulkShop = contract('shop', {
  place: command({ input: z.array(z.string()) }),
  placed: event({ payload: z.string(), orderingKey: (id) => id }),
})

test('an event commits after a slow prepare phase, even if it has waited for the slot of another', async () => {
  const sent: string[] = []
  const declared = service(bulkShop, sql(), {
    handlers: { place: ({ emit, input }) => input.forEach((id) => emit.placed(id)) },
    subscriptions: [
      subscribe(
        bulkShop.placed,
        withPrepare(
          async ({ event: id }) => {
            sent.push(id)
            await sleep(9_800)
          },
          () => sleep(500),
        ),
        { concurrency: 1 },
      ),
    ],
  })
  await runScript(system('store', { services: [declared] }), {}, async (cluster) => {
    await cluster.workload.client(bulkShop).place(['a', 'b'])
    await sleep(25_000)

    assert.deepEqual(cluster.errors, [])
    assert.deepEqual(sent.toSorted(), ['a', 'b'])
    assert.deepEqual((await cluster.db.query('select from hf.waiting_event')).rows, [])
  })
})
