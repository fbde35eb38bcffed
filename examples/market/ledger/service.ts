/**
 * The ledger service: books each paid order, and the provider's settlement of it.
 *
 * This service uses plain SQL instead of Kysely. The database declaration determines the type of
 * `tx`.
 */
import { type SqlExecutor, subscribeBatch, withPrepare } from 'holdfast'
import { edge, service, sql } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { selectRecords } from 'holdfast/reconciliation'
import { z } from 'zod'
import { orders } from '../orders/contract.ts'
import { provider } from '../provider/contract.ts'
import { authenticate } from '../user.ts'
import { ledger } from './contract.ts'
import { reconcileSettlements, selfEdge } from './reconciliation.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

const providerEdge = edge(provider, {
  only: ['statement'],
  deadline: '2s',
  firstAttemptTimeout: '1200ms',
})

export const ledgerService = service(ledger, database, {
  uses: [providerEdge, selfEdge],
  authenticate,
  authorize: { balance: ({ principal }) => principal.isStaff },

  handlers: {
    balance: async ({ tx, input }) => {
      // The sum is a bigint, which the driver returns as a string. These totals fit in a number.
      const { rows } = await tx.query<{ readonly cents: string }>(
        'select coalesce(sum(cents), 0) as cents from entries where account = $1',
        [input.account],
      )
      return { account: input.account, cents: Number(rows[0]?.cents) }
    },

    settlementRecords: selectRecords(
      `select order_id as key, cents as value from entries where account = 'cash'`,
    ),

    bookSettlement: ({ tx, input }) => settle(tx, [input]),
  },

  subscriptions: [
    // A batch subscription: all orders that are waiting are booked in one transaction.
    subscribeBatch(
      orders.paid,
      async ({ tx, events }) => {
        const sales = events.map(({ event }) => event)
        await book(tx, sales, { kind: 'sale', debit: 'receivable', credit: 'sales' })
      },
      { objectives: { lag: { within: '30s', target: 0.999 } } },
    ),
  ],

  leaders: [
    // One instance imports the statement. The entries commit together with the cursor, and only
    // while that instance is still the leader.
    leader(
      'statement',
      { every: '5s', cursor: z.int(), uses: [providerEdge.statement] },
      withPrepare(
        ({ call, cursor }) => call(providerEdge.statement, { after: cursor ?? 0 }),
        async ({ tx, prepared: { lines, next } }) => {
          await settle(tx, lines)
          return next
        },
      ),
    ),
  ],

  reconciliations: [reconcileSettlements(providerEdge.statement)],
})

interface Amount {
  readonly orderId: string
  readonly cents: number
}

/** Books the settlements that are new. The import and a repair can both bring the same one. */
async function settle(tx: SqlExecutor, amounts: readonly Amount[]): Promise<void> {
  const { rows } = await tx.query<{ readonly order_id: string }>(
    `select order_id from entries where account = 'cash' and order_id = any($1::uuid[])`,
    [amounts.map(({ orderId }) => orderId)],
  )
  const booked = new Set(rows.map((row) => row.order_id))
  const unbooked = amounts.filter(({ orderId }) => !booked.has(orderId))
  // If both book it at the same time, the primary key fails one of them, which is then repeated.
  await book(tx, unbooked, { kind: 'settlement', debit: 'cash', credit: 'receivable' })
}

/** Inserts a debit and a credit entry for each amount. */
async function book(
  tx: SqlExecutor,
  amounts: readonly Amount[],
  { kind, debit, credit }: Readonly<Record<'kind' | 'debit' | 'credit', string>>,
): Promise<void> {
  await tx.query(
    `insert into entries (order_id, kind, account, cents)
     select order_id, $3, account, sign * cents
     from unnest($1::uuid[], $2::int[]) as amount (order_id, cents)
     cross join (values ($4, 1), ($5, -1)) as side (account, sign)`,
    [amounts.map(({ orderId }) => orderId), amounts.map(({ cents }) => cents), kind, debit, credit],
  )
}
