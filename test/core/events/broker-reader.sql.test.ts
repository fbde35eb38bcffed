/**
 * Tests which events from a broker wait on the work queue, and the limit on their number.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { BrokerReader } from '../../../src/extensions/brokers/broker-reader.ts'
import { deliverLocally } from '../../../src/core/events/transport/local-delivery.ts'
import { encodeMessages } from '../../../src/core/events/envelope/envelope.ts'
import { encodePrincipal } from '../../../src/core/runtime/principal.ts'
import { HTTP_PUSH } from '../../../src/core/model/broker-guarantees.ts'
import { createMessage, EDGE } from '../../support/broker-rig.ts'
import { engines } from '../../support/databases.ts'
import { clear, createTestContext, eventDatabase, manualWorld } from '../../support/event-world.ts'
import { createServiceServer } from '../../support/service-server.ts'

const options = { payload: z.object({ n: z.int() }), backlog: { maxEvents: 3 } }
const orders = contract('orders', { placed: event(options), noted: event(options) })
const db = sql({ migrations: new URL('file:///nowhere/') })

function failIfNegative({ event: { n } }: { event: { n: number } }): void {
  if (n < 0) throw new Error('negative')
}

const inventory = service(contract('inventory', {}), db, {
  handlers: {},
  subscriptions: [
    subscribe(orders.placed, failIfNegative, { retry: [] }),
    subscribe(orders.noted, failIfNegative, { retry: [], onDeadLetter: 'skip' }),
  ],
})
const shop = system('shop', { services: [service(orders, db, { handlers: {} }), inventory] })

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const world = manualWorld()
  const context = createTestContext({ system: shop, service: inventory }, { world, database })
  const inbox = deliverLocally(HTTP_PUSH, createServiceServer(context).handle)
  let reader: BrokerReader

  async function deliver(n: number, key: string, name = 'placed', more = {}): Promise<void> {
    const time = new Date(world.clock.wallMs()).toISOString()
    const message = {
      ...createMessage(Math.abs(n), key),
      event: `orders.${name}`,
      payload: { n },
      time,
      ...more,
    }
    const messages = [encodeMessages([message], 'orders')]
    await reader.deliver(EDGE, { messages, mayHaveCrashed: false, isOneAtATime: true })
  }

  async function listWaiting(columns = `payload ->> 'n', status`): Promise<string[]> {
    const text = `select concat_ws(' ', ${columns}) as text from hf.waiting_event order by seq`
    return (await database.query<{ text: string }>(text)).rows.map((row) => row.text)
  }

  describe(`the reader of a broker on ${engine.name}`, () => {
    beforeEach(async () => {
      await clear(database)
      reader = new BrokerReader(context, inbox)
      // Without its worker, the events stay as the reader has stored them.
      await reader.stop()
    })

    test('a dead letter blocks its key, and one without a key blocks nothing', async () => {
      await deliver(-1, '')
      await deliver(-2, 'k')
      for (const [n, key] of ['', 'k', 'other'].entries()) await deliver(3 + n, key)

      assert.deepEqual(await listWaiting(), ['-1 parked', '-2 parked', '4 blocked'])
    })

    test("with `onDeadLetter: 'skip'`, a dead letter does not block its key", async () => {
      await deliver(-1, 'k', 'noted')
      await deliver(2, 'k', 'noted')

      assert.deepEqual(await listWaiting(), ['-1 failed'])
    })

    test('a waiting event keeps its principal and its account', async () => {
      const principal = encodePrincipal({ id: 'ada', tenant: 'acme' })

      await deliver(-1, 'k', 'placed', { principal })

      assert.deepEqual(await listWaiting(`headers ->> 'principal', account`), [`${principal} acme`])
    })

    test('full-backlog-stays-in-broker: at `backlog.maxEvents`, an event that has to wait stays in the broker until there is room', async () => {
      for (const n of [-1, 2, 3]) await deliver(n, 'k')

      await assert.rejects(deliver(4, 'k'), { code: 'HF_OUTBOX_FULL' })
      assert.deepEqual(await listWaiting(), ['-1 parked', '2 blocked', '3 blocked'])

      await database.query(`delete from hf.waiting_event where status = 'blocked'`)
      await deliver(4, 'k')
      assert.deepEqual(await listWaiting(), ['-1 parked', '4 blocked'])
    })
  })
}
