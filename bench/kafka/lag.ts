/** Measures the memory of a consumer that is behind. Arguments: the URLs of Kafka and the database, and the topic. */
import { contract, external, service, subscribeBatch, system, topic } from 'holdfast'
import { kafka } from 'holdfast/kafka'
import { z } from 'zod'
import { EventCounter } from '../events/counter.ts'
import { SHIPMENTS_TABLE } from '../events/pipeline.ts'
import { serve } from '../method/child.ts'
import { createServiceStarter, noMigrations } from '../method/services.ts'

const [, , url = '', databaseUrl = '', name = ''] = process.argv

const orders = contract('orders', { placed: topic(name, { payload: z.string() }) })
const shipments = service(contract('shipments', {}), noMigrations, {
  handlers: {},
  subscriptions: [
    subscribeBatch(orders.placed, async ({ tx, events }) => {
      await tx.query('insert into shipments select unnest($1::text[])', [
        events.map(({ event }) => event),
      ])
    }),
  ],
})
const consumed = new EventCounter()
const start = createServiceStarter({
  system: system('bench', { services: [shipments], external: [external(orders)] }),
  poolSize: 10,
  broker: kafka({ url, replicas: 1 }),
  onConsumed: () => consumed.increment(),
})

const MEASUREMENTS = 4

serve({
  /** Consumes `count` messages, and returns the largest size of the live heap and buffers on the way. */
  async consume(count = 0) {
    const host = await start(shipments, databaseUrl, SHIPMENTS_TABLE)
    let bytes = 0
    for (let step = 1; step <= MEASUREMENTS; step += 1) {
      await consumed.waitFor((count * step) / MEASUREMENTS)
      globalThis.gc?.()
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      bytes = Math.max(bytes, heapUsed + arrayBuffers)
    }
    await host.drain()
    return { memoryMb: bytes / 1e6 }
  },
})
