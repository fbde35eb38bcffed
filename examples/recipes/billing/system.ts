/**
 * A subscription that is charged at once, and then on the first of each month until it is canceled.
 */
import { dependency, workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

const Subscription = z.object({ id: z.string(), cents: z.int() })

export const billing = contract('billing', {
  subscribe: command({ input: Subscription, idempotencyKey: ({ id }) => id }),
  cancel: command({ input: z.object({ id: z.string() }) }),
})

export const payments = dependency('payments', () => ({
  charge: async (cents: number, idempotencyKey: string) => ({
    id: idempotencyKey,
    isPaid: cents > 0,
  }),
}))

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const nextMonth = (at: Date): Date => new Date(Date.UTC(at.getUTCFullYear(), at.getUTCMonth() + 1))

const subscription = workflow(billing, database, {
  name: 'subscription',
  input: Subscription.extend({ dueAt: z.date() }),
  id: ({ id }) => id,
  async run(w, { id, cents, dueAt }) {
    await w.sleep('untilDue', dueAt)
    const chargeId = await w.step(
      'charge',
      async ({ use, idempotencyKey, fail }) => {
        const charge = await use(payments).charge(cents, idempotencyKey)
        return charge.isPaid ? charge.id : fail('The card was declined.')
      },
      { pivot: true },
    )
    await w.transaction('invoice', ({ tx }) =>
      tx.defer('insert into invoices values ($1, $2)', [id, chargeId]),
    )
    return w.again({ id, cents, dueAt: nextMonth(dueAt) })
  },
})

const billingService = service(billing, database, {
  dependencies: [payments],
  workflows: [subscription],
  handlers: {
    subscribe: async ({ workflows, input }) =>
      void (await workflows.start(subscription, { ...input, dueAt: new Date() })),
    cancel: async ({ workflows, input }) => void (await workflows.cancel(subscription, input.id)),
  },
})

export const recipe = system('billing', { services: [billingService] })
