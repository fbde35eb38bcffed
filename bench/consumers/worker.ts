/**
 * Drains a backlog of events with a slow handler. Arguments: the number of instances, and the URLs of the source, the
 * target and the broker. The instances share this process, because they mostly wait.
 */
import { randomUUID } from 'node:crypto'
import { kafka } from 'holdfast/kafka'
import { redis } from 'holdfast/redis'
import { z } from 'zod'
import {
  command,
  contract,
  event,
  service,
  subscribe,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { serve } from '../method/child.ts'
import { benchClient, createServiceStarter, noMigrations, post } from '../method/services.ts'
import { EventCounter } from '../events/counter.ts'
import { SHIPMENTS_TABLE } from '../events/pipeline.ts'

const EVENTS_PER_COMMAND = 10

/** An instance needs four seconds for these. */
const EVENTS_PER_INSTANCE = 120

const [, , instances = '', source = '', target = '', url = ''] = process.argv

const brokers = {
  kafka: () => kafka({ url, replicas: 1 }),
  redis: () => redis({ url }),
}

const orders = contract('orders', {
  placeMany: command({ input: z.object({}) }),
  placed: event({
    payload: z.object({ orderId: z.string() }),
    orderingKey: ({ orderId }) => orderId,
  }),
})

const producer = service(orders, noMigrations, {
  handlers: {
    placeMany({ emit }) {
      for (let n = 0; n < EVENTS_PER_COMMAND; n += 1) emit.placed({ orderId: randomUUID() })
    },
  },
})

const consumer = service(contract('shipments', {}), noMigrations, {
  handlers: {},
  subscriptions: [
    subscribe(orders.placed, async ({ tx, event: { orderId } }) => {
      await tx.query('insert into shipments select $1 from pg_sleep(0.2)', [orderId])
    }),
  ],
})

const consumed = new EventCounter()
const start = createServiceStarter({
  system: system('bench', { services: [producer, consumer], clients: [benchClient(orders)] }),
  poolSize: 10,
  broker: Object.entries(brokers).find(([scheme]) => url.startsWith(scheme))?.[1](),
  onConsumed: () => consumed.increment(),
})
for (let n = 0; n < Number(instances); n += 1) await start(consumer, target, SHIPMENTS_TABLE)
const host = await start(producer, source, '')

serve({
  async drain() {
    const count = EVENTS_PER_INSTANCE * Number(instances)
    const [before, startMs] = [consumed.count, performance.now()]
    for (let n = 0; n < count; n += EVENTS_PER_COMMAND) await post(host, '/orders/placeMany', {})
    await consumed.waitFor(before + count)
    return { rate: (1_000 * count) / (performance.now() - startMs) }
  },
})
