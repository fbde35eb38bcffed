/**
 * The contract, the database and the vendors that the dunning workflow uses.
 */
import { dependency, event } from 'holdfast'
import { command, contract, sql } from 'holdfast/services'
import { z } from 'zod'

export const Invoice = z.object({ invoice: z.string(), customer: z.string(), cents: z.int() })
const News = Invoice.pick({ invoice: true })

export const billing = contract('billing', {
  markOverdue: command({ input: Invoice, idempotencyKey: ({ invoice }) => invoice }),
  paid: event({ payload: News }),
  cardUpdated: event({ payload: News }),
  forgiven: event({ payload: News }),
  standingChanged: event({ payload: z.object({ customer: z.string(), status: z.string() }) }),
})

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export const mail = dependency('mail', () => async (_customer: string, _template: string) => {})

/** After a `soft` decline another charge can succeed, and after a `hard` one it cannot. */
export const payments = dependency('payments', () => ({
  pay: async (_invoice: string, _idempotencyKey: string): Promise<'paid' | 'soft' | 'hard'> =>
    'soft',
}))
