/**
 * A subscription that is charged at once, and then on the first of each month until it is canceled.
 */
import { workflow } from 'holdfast'
import { z } from 'zod'

/** Stands for the SDK of a payment provider. */
export const payments = {
  charge: async (_cents: number, idempotencyKey: string) => ({ id: idempotencyKey, isPaid: true }),
}

const nextMonth = (at: Date): Date => new Date(Date.UTC(at.getUTCFullYear(), at.getUTCMonth() + 1))

/** Start it with the present time as `dueAt`, and end it with `workflows.cancel`. */
export const subscription = workflow({
  name: 'subscription',
  input: z.object({ id: z.string(), cents: z.int(), dueAt: z.date() }),
  id: ({ id }) => id,
  async run(w, { id, cents, dueAt }) {
    await w.sleep('untilDue', dueAt)
    const chargeId = await w.step(
      'charge',
      async ({ idempotencyKey, fail }) => {
        const charge = await payments.charge(cents, idempotencyKey)
        return charge.isPaid ? charge.id : fail('The card was declined.', { final: true })
      },
      { pivot: true },
    )
    await w.transaction('invoice', ({ tx }) =>
      tx.defer('insert into invoices values ($1, $2)', [id, chargeId]),
    )
    return w.again({ id, cents, dueAt: nextMonth(dueAt) })
  },
})
