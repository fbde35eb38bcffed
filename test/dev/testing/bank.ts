/**
 * The contract of an external bank.
 */
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

export const bank = contract('bank', {
  charge: command({
    input: z.object({ id: z.string(), cents: z.int() }),
    output: z.object({ number: z.int() }),
    refuses: { declined: z.object({ code: z.literal('declined') }) },
    idempotencyKey: ({ id }) => id,
    http: { route: 'POST /accounts/:id/charges', errorStatus: { declined: 402 } },
  }),
  balance: query({ input: z.object({}), output: z.int(), http: { route: 'GET /balance' } }),
})
