/**
 * Dunning: remind a customer, wait 1, 3, 5 and 7 days, charge again each time, and stop when the invoice is paid.
 */
import { workflow } from 'holdfast'
import { z } from 'zod'
import { mailer, payments } from './billing.ts'

export const dunning = workflow({
  name: 'dunning',
  input: z.object({ invoice: z.string(), customer: z.string(), cents: z.int() }),
  id: ({ invoice }) => invoice,
  // Your routes and webhooks deliver these with `workflows.send`.
  events: { paid: z.object({}), cardUpdated: z.object({}), forgiven: z.object({}) },
  async run(w, { invoice, customer, cents }) {
    const set = (status: string) =>
      w.transaction(status, async ({ tx }) => {
        await tx.query('update customers set status = $2 where id = $1', [customer, status])
      })
    for (const [n, timeout] of (['1d', '3d', '5d', '7d'] as const).entries()) {
      await w.step(`remind:${n}`, (step) => mailer.remind(customer, n, step.idempotencyKey))
      const options = { timeout, match: () => true } // Every new card is worth another charge.
      const news = await w.wait(`wait:${n}`, ['paid', 'cardUpdated'], options)
      if (news?.type === 'paid') return set('active')
      const result = await w.step(`charge:${n}`, (step) =>
        payments.pay(invoice, step.idempotencyKey),
      )
      if (result === 'paid') return set('active')
      if (result === 'hard') break
      if (n === 1) await set('restricted')
    }
    const news =
      cents >= 100_000 && (await w.wait('review', ['paid', 'forgiven'], { timeout: '7d' }))
    return set(news ? 'active' : 'suspended')
  },
})
