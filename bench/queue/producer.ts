/** The web process of a subject, which enqueues jobs. Argument: its `Settings` as JSON. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Pool, type PoolClient } from 'pg'
import { PRODUCERS } from '../events/pipeline.ts'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { inTransaction } from '../method/transaction.ts'
import { cpuUs } from '../method/usage.ts'
import { loadLibrary, machineMs, type Settings, TYPES } from './library.ts'

const INSERT_ORDER = "insert into orders values ($1, 'ada', 500)"
const FINISH = { pollMs: 5, pollsMax: 10_000 }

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
  const write = async (client: PoolClient): Promise<void> => {
    await client.query({ name: 'order', text: INSERT_ORDER, values: [orderId] })
    await producer.enqueue(client, type, { orderId, sentMs: machineMs() })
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

  /** Replaces the finished jobs with a backlog. */
  async fill(jobsPerType = 0) {
    await producer.deleteFinished?.()
    await inTransaction(direct, async (client) => {
      for (const type of TYPES) {
        const payloads = Array.from({ length: jobsPerType }, () => ({
          orderId: randomUUID(),
          sentMs: machineMs(),
        }))
        await producer.enqueueMany(client, type, payloads)
      }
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
