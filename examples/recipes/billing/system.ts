/**
 * A subscription that is charged at once, and then on the first of each month until it is canceled.
 */
import { command, contract, dependency, workflow, service, sql, system } from 'holdfast'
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
  state: Subscription.extend({ dueAt: z.date() }),
  id: ({ id }) => id,
  repeatWhile: () => true,
  timeout: '60d',
  steps: (steps) =>
    steps
      .sleep('untilDue', ({ state }) => state.dueAt)
      .runPivot('charge', async ({ state, use, idempotencyKey, abort, complete }) => {
        const charge = await use(payments).charge(state.cents, idempotencyKey)
        if (!charge.isPaid) return abort('declined')
        return complete(async ({ tx }) => {
          await tx.query('insert into invoices values ($1, $2)', [state.id, charge.id])
          return { dueAt: nextMonth(state.dueAt) }
        })
      }),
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
