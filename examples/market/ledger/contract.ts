/**
 * The ledger contract: account balances.
 */
import { command, contract, query } from 'holdfast/services'
import { recordsQuery } from 'holdfast/reconciliation'
import { z } from 'zod'
import { User } from '../user.ts'

/** `receivable` is the money that customers have paid and the provider has not yet settled. */
const account = z.enum(['cash', 'receivable', 'sales'])

export const ledger = contract(
  'ledger',
  {
    balance: query({
      input: z.object({ account }),
      output: z.object({ account, cents: z.int() }),
      // With `durability: 'quorum'`, 'linearizable' would also hold during a failover.
      freshness: 'primary',
      http: { route: 'GET /accounts/:account' },
    }),

    /** The settled amount of each order, for the comparison with the provider's statement. */
    settlementRecords: recordsQuery(),

    /** Books a settlement that the import has missed. */
    bookSettlement: command({
      input: z.object({ orderId: z.uuid(), cents: z.int().positive() }),
      idempotencyKey: 'from-caller',
    }),
  },
  { principal: User },
)
