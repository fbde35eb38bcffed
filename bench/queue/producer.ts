/** The web process of a subject, which enqueues jobs. Argument: its `Settings` as JSON. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Pool, type PoolClient } from 'pg'
import { PRODUCERS } from '../events/pipeline.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { inTransaction } from '../method/transaction.ts'
import { cpuUs } from '../method/usage.ts'
import {
  backlogTypes,
  loadLibrary,
  machineMs,
  type Payload,
  type Settings,
  TYPES,
} from './library.ts'

const INSERT_ORDER = "insert into orders values ($1, 'ada', 500)"
const FINISH = { pollMs: 5, pollsMax: 10_000 }
const BATCH_INTERVAL_MS = 50

const settings: Settings = JSON.parse(process.argv[2] ?? '')
const measured = new Pool({ connectionString: settings.url, max: PRODUCERS, idleTimeoutMillis: 0 })
/** For work that is not measured. It waits for neither the proxy nor the disk. */
const direct = new Pool({
  connectionString: settings.directUrl,
  max: PRODUCERS,
  options: '-c synchronous_commit=off',
})
const producer = await (await loadLibrary(settings.subject)).startProducer(settings, direct)
let orders = 0

/** Commits an order with a job of the next type. */
async function placeOrder(pool: Pool): Promise<void> {
  const type = TYPES[(orders += 1) % TYPES.length] ?? ''
  const orderId = randomUUID()
  const tenant = settings.tenants === 'large and small' ? 'small' : undefined
  const write = async (client: PoolClient): Promise<void> => {
    await client.query({ name: 'order', text: INSERT_ORDER, values: [orderId] })
    await producer.enqueue(client, type, { orderId, sentMs: machineMs(), tenant })
  }
  if (producer.isTransactional) return inTransaction(pool, write)
  const client = await pool.connect()
  return write(client).finally(() => client.release())
}

async function placeOrders(
  pool: Pool,
  isDone: (count: number, ms: number) => boolean,
): Promise<Sample> {
  const [before, beforeUs, startMs] = [orders, cpuUs(), performance.now()]
  const produce = async (): Promise<void> => {
    while (!isDone(orders - before, performance.now() - startMs)) await placeOrder(pool)
  }
  await Promise.all(Array.from({ length: PRODUCERS }, produce))
  const count = orders - before
  return { rate: (1_000 * count) / (performance.now() - startMs), count, cpuUs: cpuUs() - beforeUs }
}

function createBatch(length: number): readonly Payload[] {
  return Array.from({ length }, () => {
    const orderId = randomUUID()
    const tenant = settings.tenants && (settings.tenants === 'one per job' ? orderId : 'large')
    return { orderId, sentMs: machineMs(), tenant }
  })
}

serve({
  warmUp: (total = 0) => placeOrders(direct, (count) => count >= total),
  placeCount: (total = 0) => placeOrders(measured, (count) => count >= total),
  placeFor: (totalMs = 0) => placeOrders(measured, (_count, ms) => ms >= totalMs),

  /** Places orders at fixed times, whether or not the earlier ones have committed. */
  async placeAtRate(count = 0, perSecond = 1) {
    const beforeUs = cpuUs()
    const dueMs = Array.from({ length: count }, (_, index) => (1_000 * index) / perSecond)
    await Promise.all(dueMs.map((ms) => sleep(ms).then(() => placeOrder(measured))))
    return { cpuUs: cpuUs() - beforeUs }
  },

  /** Enqueues batches at fixed times, because a transaction for each job would take more CPU time than the worker. */
  async enqueueAtRate(perSecond = 0, totalMs = 0) {
    const size = Math.ceil((perSecond * BATCH_INTERVAL_MS) / 1_000)
    const batches = Math.ceil((perSecond * totalMs) / 1_000 / size)
    const send = async (index: number): Promise<void> => {
      await sleep((1_000 * size * (index + 1)) / perSecond)
      const [type, batch] = [TYPES[index % TYPES.length] ?? '', createBatch(size)]
      await inTransaction(measured, (client) => producer.enqueueMany(client, type, batch))
    }
    await Promise.all(Array.from({ length: batches }, (_, index) => send(index)))
    return { count: batches * size }
  },

  /** Replaces the finished jobs with a backlog. */
  async fill(jobsPerType = 0) {
    await producer.deleteFinished?.()
    await inTransaction(direct, async (client) => {
      for (const type of backlogTypes(settings))
        await producer.enqueueMany(client, type, createBatch(jobsPerType))
    })
    return {}
  },

  async waitUntilFinished() {
    for (let polls = 0; await producer.hasUnfinished(); polls += 1) {
      if (polls === FINISH.pollsMax)
        throw new Error('Some jobs have started, but did not complete.')
      await sleep(FINISH.pollMs)
    }
    return {}
  },
})
