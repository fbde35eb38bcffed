/** Work that the queue's limits hold back. `order` names one backlog, and is also the tenant of its runs. */
import { job, quota, workflow } from 'holdfast'
import { z } from 'zod'
import { PATIENT, send, write } from '../effects.ts'

const Item = z.object({ order: z.string(), what: z.string(), text: z.string().default('') })

const CALLS_PER_TENANT = 4

/** Has no room again before the test refills it. */
const model = quota({ name: 'model', max: 1_000, maxPerKey: CALLS_PER_TENANT, per: '1h' })

/** Fails during the vendor's outage, which opens the breaker of its host. */
export const delivery = job({
  name: 'delivery',
  input: Item.extend({ host: z.string() }),
  key: ({ host }) => host,
  retry: PATIENT,
  concurrency: { max: 4, maxPerKey: 1 },
  rate: { max: 50, maxPerKey: 5, per: '1s' },
  breaker: { failures: 2, cooldown: '2s' },
  async run({ input: { order, what, text }, idempotencyKey, complete }) {
    await send(order, what, idempotencyKey, 'error')
    return complete(({ tx }) => write(tx, order, `${what}: ${text.length}`))
  },
})

/** Uses up the quota of its tenant. */
export const spending = workflow({
  name: 'spending',
  input: Item,
  id: ({ what }) => what,
  async run(w, { order }) {
    for (let call = 0; call < CALLS_PER_TENANT; call += 1)
      await w.step(`call:${call}`, () => {}, { rate: model })
    await w.transaction('end', ({ tx }) => write(tx, order, 'spent'))
  },
})

/** Waits for the quota. Unless it is the plain one, it then takes an event. */
export const limited = workflow({
  name: 'limited',
  input: Item,
  id: ({ what }) => what,
  events: { noted: z.string() },
  async run(w, { order, what, text }) {
    await w.transaction('begin', ({ tx }) => write(tx, order, `${what}: begun`))
    await w.step('ask', (step) => send(order, what, step.idempotencyKey), { rate: model })
    await w.transaction('asked', ({ tx }) => write(tx, order, `${what}: asked`))
    const note = what === 'plain' ? undefined : await w.wait('note', 'noted', { timeout: '30d' })
    await w.transaction('end', ({ tx }) =>
      write(tx, order, `${what}: ${note?.payload ?? text.length}`),
    )
  },
})
