/** One of each kind of work, for the tests of copied databases. */
import { event, events, job, schedule, subscribe, workflow } from 'holdfast'
import { z } from 'zod'

/** What the work has done outside the database. */
export const effects: string[] = []

const record = (effect: string): void => void effects.push(effect)

export const wire = job({
  name: 'wire',
  input: z.string(),
  retry: { maxAttempts: 1 },
  run: ({ input }) => record(`wire ${input}`),
})

export const reindex = job({
  name: 'reindex',
  input: z.string(),
  onDuplicate: 'ignore-until-finished',
  run: ({ input }) => record(`reindex ${input}`),
})

export const sync = job({
  name: 'sync',
  input: z.string(),
  onDuplicate: 'replace',
  run: ({ input, idempotencyKey }) => record(`${input} ${idempotencyKey}`),
})

export const payout = workflow({
  name: 'payout',
  input: z.string(),
  id: (input) => input,
  events: { approved: z.object({}) },
  async run(w, input) {
    await w.wait('approval', 'approved', { timeout: '1d' })
    await w.step('pay', () => record(`payout ${input}`))
  },
})

export const report = schedule({ name: 'report', cron: '0 0 1 1 *', run: () => record('report') })

export const orders = events('orders', {
  placed: event({ payload: z.string(), orderingKey: (id) => id.slice(0, 1) }),
})

export const invoice = subscribe(orders.placed, ({ event: id }) => record(`invoice ${id}`), {
  subscriber: 'billing',
})
