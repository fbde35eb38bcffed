/**
 * Drains a backlog of events whose handler holds its connection for a fixed time. Arguments: the source and target URLs.
 *
 * One command emits many events, so that the consumer's concurrency limits the rate, and the producer does not.
 */
import { randomUUID } from 'node:crypto'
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
import { cpuUs } from '../method/usage.ts'
import { EventCounter } from './counter.ts'
import { SHIPMENTS_TABLE, SLOW_HANDLER } from './pipeline.ts'

const EVENTS_PER_COMMAND = 500

const [, , source = '', target = ''] = process.argv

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
    subscribe(
      orders.placed,
      async ({ tx, event: { orderId } }) => {
        const seconds = SLOW_HANDLER.ms / 1_000
        await tx.query('insert into shipments select $1 from pg_sleep($2)', [orderId, seconds])
      },
      { concurrency: SLOW_HANDLER.connections },
    ),
  ],
})

const consumed = new EventCounter()
const start = createServiceStarter({
  system: system('bench', { services: [producer, consumer], clients: [benchClient(orders)] }),
  poolSize: SLOW_HANDLER.connections,
  onConsumed: () => consumed.increment(),
})
await start(consumer, target, SHIPMENTS_TABLE)
const host = await start(producer, source, '')

serve({
  /** `count` must be a multiple of `EVENTS_PER_COMMAND`. */
  async drain(count = 0) {
    const [before, beforeUs, startMs] = [consumed.count, cpuUs(), performance.now()]
    for (let n = 0; n < count; n += EVENTS_PER_COMMAND) await post(host, '/orders/placeMany', {})
    await consumed.waitFor(before + count)
    const rate = (1_000 * count) / (performance.now() - startMs)
    const limit = (1_000 * SLOW_HANDLER.connections) / SLOW_HANDLER.ms
    return { rate, shareOfLimit: rate / limit, count, cpuUs: cpuUs() - beforeUs }
  },
})
