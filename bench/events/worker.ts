/** Runs the producer and consumer of one subject. Arguments: its name, and the URLs of the source, the target and optionally Kafka. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { execute } from '../method/postgres.ts'
import { quantile } from '../method/statistics.ts'
import { sendBurst } from './burst.ts'
import { EventCounter } from './counter.ts'
import { INBOX_TABLE, ORDERS_TABLE, SHIPMENTS_TABLE, type StartPipeline } from './pipeline.ts'

const [, , name = '', source = '', target = '', kafkaUrl] = process.argv

// In development, each deferred statement captures a stack.
process.env['NODE_ENV'] = 'production'

const consumed = new EventCounter()
/** The scheduled time of each order that is in flight during a steady load. */
const dueMsByOrderId = new Map<string, number>()
const latenciesMs: number[] = []

const startPipeline = await loadSubject()
const pipeline = await startPipeline({ source, target }, (orderId) => {
  const dueMs = dueMsByOrderId.get(orderId)
  if (dueMs !== undefined) latenciesMs.push(performance.now() - dueMs)
  dueMsByOrderId.delete(orderId)
  consumed.increment()
})

serve({
  burst: (ms = 0) => sendBurst(pipeline, consumed, ms),

  /** Sends at a fixed rate. Latency counts from the scheduled time, which avoids coordinated omission. */
  async steadyLoad(perSecond = 0, ms = 0) {
    latenciesMs.length = 0
    const [before, startMs] = [consumed.count, performance.now()]
    const sends: Promise<void>[] = []
    for (let dueMs = startMs; dueMs < startMs + ms; dueMs += 1_000 / perSecond) {
      const waitMs = dueMs - performance.now()
      if (waitMs > 0) await sleep(waitMs)
      const orderId = randomUUID()
      dueMsByOrderId.set(orderId, dueMs)
      sends.push(pipeline.send(orderId))
    }
    await Promise.all(sends)
    await consumed.waitFor(before + sends.length)
    return { p50Ms: quantile(latenciesMs, 0.5), p99Ms: quantile(latenciesMs, 0.99) }
  },
})

/** Imports only the code under test. */
async function loadSubject(): Promise<StartPipeline> {
  if (name.startsWith('holdfast')) {
    const { holdfastPipeline } = await import('./holdfast.ts')
    const prefix = name.replaceAll(/\W/g, '')
    const broker =
      kafkaUrl === undefined
        ? undefined
        : (await import('holdfast/kafka')).kafka({ url: kafkaUrl, replicas: 1, prefix })
    return holdfastPipeline(
      {
        operation: name.includes('idempotency key') ? 'placeOnce' : 'place',
        subscription: name.includes('batch subscription') ? 'batch' : 'single',
        writes: name.includes('defer') ? 'defer' : 'query',
      },
      broker,
    )
  }
  await execute(source, ORDERS_TABLE)
  await execute(target, SHIPMENTS_TABLE + INBOX_TABLE)
  if (name !== 'hand-written outbox') return loadPeer('events.js', 'pipelines', name)
  const { startBaseline } = await import('./baseline.ts')
  if (kafkaUrl === undefined) return startBaseline
  const { kafkaTransport } = await import('../kafka/baseline.ts')
  return (databases, onConsumed) => startBaseline(databases, onConsumed, kafkaTransport(kafkaUrl))
}
