/** Runs the producers and the worker of one `jobs` subject. Arguments: its name, and the URLs of PostgreSQL and Redis. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { sendBurst } from '../events/burst.ts'
import { EventCounter } from '../events/counter.ts'
import { INBOX_TABLE, ORDERS_TABLE, SHIPMENTS_TABLE } from '../events/pipeline.ts'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { execute } from '../method/postgres.ts'
import { median } from '../method/statistics.ts'
import type { StartQueue } from './holdfast.ts'

const SINGLE_JOBS = { count: 21, pauseMs: 10 }

const [, , name = '', url = '', redis = ''] = process.argv

// In development, each deferred statement captures a stack.
process.env['NODE_ENV'] = 'production'

const completed = new EventCounter()
let startedMs = 0

const startQueue = await loadSubject()
const queue = await startQueue(
  { source: url, target: url, redis },
  () => completed.increment(),
  () => (startedMs = performance.now()),
)

serve({
  burst: (ms = 0) => sendBurst(queue, completed, ms),

  /** Sends bursts until this many jobs have completed since the start. */
  async runUntil(jobs = 0, burstMs = 0) {
    while (completed.count < jobs) await sendBurst(queue, completed, burstMs)
    return {}
  },

  async oneAtATime() {
    const delaysMs: number[] = []
    while (delaysMs.length < SINGLE_JOBS.count) {
      await sleep(SINGLE_JOBS.pauseMs)
      const before = completed.count
      await queue.send(randomUUID())
      const committedMs = performance.now()
      await completed.waitFor(before + 1)
      delaysMs.push(startedMs - committedMs)
    }
    return { startMs: median(delaysMs) }
  },
})

/** Imports only the code under test. */
async function loadSubject(): Promise<StartQueue> {
  if (name.startsWith('holdfast')) {
    const { holdfastQueue } = await import('./holdfast.ts')
    return holdfastQueue(
      name.includes('defer') ? 'defer' : 'query',
      name.includes('million') ? 1e6 : name.includes('tenants') ? 3e5 : 0,
      name.includes('tenants') ? 10_000 : 0,
    )
  }
  await execute(url, ORDERS_TABLE + SHIPMENTS_TABLE + INBOX_TABLE)
  return loadPeer('events.js', 'pipelines', name)
}
