import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { db, setStatus } from './db.ts'
import { callVendor } from './vendor-api.ts'

const Order = z.object({ id: z.uuid(), customer: z.string(), cents: z.int() })

// A job is one function. It runs at least once, and is retried if it throws.
export const sendReceipt = job({
  name: 'sendReceipt',
  input: Order,
  timeout: '10s',
  async run({ input: { customer, cents }, idempotencyKey, signal, fail }) {
    const mail = { to: customer, text: `You have paid $${(cents / 100).toFixed(2)}.` }
    const result = await callVendor('/mails', mail, { idempotencyKey, signal })
    return result === 'declined' ? fail('The vendor declined the mail.') : undefined
  },
})

// After a crash, a workflow starts again from the top, and skips the steps that have finished.
// Put all I/O, the clock and randomness inside steps.
export const checkout = workflow({
  name: 'checkout',
  db,
  input: Order,
  id: (order) => order.id,
  async run(w, order) {
    await w.step(
      'charge',
      async ({ idempotencyKey, signal }) => {
        const charge = { customer: order.customer, cents: order.cents }
        const result = await callVendor('/charges', charge, { idempotencyKey, signal })
        if (result === 'declined') w.abort('declined', { final: true })
      },
      // A pivot cannot be undone. If its outcome stays unknown, the run waits for you in the console.
      { pivot: true, timeout: '10s' },
    )
    await w.transaction('confirm', async ({ tx, jobs }) => {
      await setStatus(tx, order.id, 'paid')
      await jobs.enqueue(sendReceipt, order)
    })
  },
  // Runs if the card is declined, or if someone cancels the run before the charge.
  onCompensated: ({ tx, id }) => setStatus(tx, id, 'failed'),
})

/** What the worker runs. Add each new job or workflow here. */
export const work = { jobs: [sendReceipt], workflows: [checkout] }
