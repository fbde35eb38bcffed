/**
 * The ledger contract: account balances, and an event for each charge that has been booked.
 */
import { contract, event, query } from 'holdfast'
import { z } from 'zod'

const account = z.enum(['cash', 'sales'])

export const ledger = contract('ledger', {
  balance: query({
    input: z.object({ account }),
    output: z.object({ account, cents: z.int() }),
    http: { route: 'GET /accounts/:account' },
  }),

  booked: event({
    payload: z.object({ orderId: z.uuid() }),
    orderingKey: (booking) => booking.orderId,
  }),
})
