/**
 * The bank's contract. A transfer is applied once per ID, or refused for insufficient funds.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

const account = z.enum(['ada', 'ben', 'cleo'])

export const Transfer = z.object({
  id: z.string().min(1).max(40),
  source: account,
  target: account,
  cents: z.int().positive(),
})

const Entry = z.object({ account, transferId: z.string(), cents: z.int().positive() })

export const bank = contract('bank', {
  transfer: command({
    input: Transfer,
    output: z.object({ id: z.string() }),
    refuses: { insufficientFunds: z.object({ source: account }) },
    idempotencyKey: (transfer) => transfer.id,
    idempotencyScope: 'service',
    http: { route: 'POST /transfers' },
  }),

  balance: query({
    input: z.object({ account, version: z.int().min(0).optional() }),
    output: z.object({ cents: z.int(), version: z.int() }),
    http: { route: 'GET /accounts/:account' },
  }),

  statement: query({
    input: z.object({ account, after: z.int().min(0).optional() }),
    output: z.object({
      entries: z.array(z.object({ version: z.int(), transferId: z.string(), cents: z.int() })),
      next: z.int().optional(),
    }),
    http: { route: 'GET /accounts/:account/statement' },
  }),

  turnover: query({
    input: z.object({}),
    output: z.array(z.object({ account: z.string(), debited: z.int(), credited: z.int() })),
    http: { route: 'GET /turnover' },
  }),

  debited: event({ payload: Entry, orderingKey: (entry) => entry.account }),
  credited: event({ payload: Entry, orderingKey: (entry) => entry.account }),
})
