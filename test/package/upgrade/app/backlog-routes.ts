/** The routes that store a backlog and act on it. The test calls each of them once for each backlog and release. */
import { release } from './effects.ts'
import { delivery, limited, spending } from './worker/backlog.ts'

const LARGE_TEXT = 'x'.repeat(200_000)
const DELIVERIES = 12

const RUNS = [
  'plain',
  'lingering',
  'noted by previous',
  'noted by current',
  'canceled by previous',
  'canceled by current',
]

/** Each route receives the client of its transaction, the name of the backlog, and the worker. */
export const backlogRoutes = {
  async fill({ jobs, workflows }, order, worker) {
    await worker.jobs.override(delivery, { pause: true }, { tenant: `${order}-0` })
    await worker.jobs.override(delivery, { concurrency: 2 }, { tenant: `${order}-1` })
    for (let n = 0; n < DELIVERIES; n += 1) {
      const text = n < 3 ? LARGE_TEXT : ''
      const input = { order, what: `delivery ${n}`, host: `${order}-${n % 4}`, text }
      await jobs.enqueue(delivery, input, { tenant: `${order}-${n % 3}`, priority: n % 2 })
    }
    await workflows.start(spending, { order, what: 'spending' }, { tenant: order })
  },

  async queue({ workflows }, order) {
    for (const what of RUNS) {
      const text = what === 'plain' ? LARGE_TEXT : ''
      await workflows.start(limited, { order, what, text }, { tenant: order })
    }
  },

  async signal({ workflows }, order) {
    await workflows.send(limited, `noted by ${release}`, 'noted', 'done', { tenant: order })
    await workflows.cancel(limited, `canceled by ${release}`, { tenant: order })
  },

  /** Clears the overrides, and returns what this release has read of them. */
  async resume(_client, order, { jobs }) {
    const [paused, slowed] = [{ tenant: `${order}-0` }, { tenant: `${order}-1` }]
    const { isPaused } = await jobs.overview(delivery, paused)
    const { limits } = await jobs.overview(delivery, slowed)
    for (const options of [paused, slowed]) await jobs.override(delivery, null, options)
    return { value: { isPaused, concurrency: limits.concurrency } }
  },

  async close({ workflows }, order) {
    await workflows.send(limited, 'lingering', 'noted', 'done', { tenant: order })
  },
}
