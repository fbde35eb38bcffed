/**
 * The ledger service: records each charge with double-entry bookkeeping.
 *
 * This service uses plain SQL instead of Kysely. The database declaration determines the type of
 * `tx`.
 */
import { service, sql, subscribeBatch } from 'holdfast'
import { payments } from '../payments/contract.ts'
import { ledger } from './contract.ts'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export const ledgerService = service(ledger, database, {
  authorize: { balance: 'anyone' },
  handlers: {
    balance: async ({ tx, input }) => {
      // The sum is a bigint, which the driver returns as a string. These totals fit in a number.
      const { rows } = await tx.query<{ readonly cents: string }>(
        'select coalesce(sum(cents), 0) as cents from entries where account = $1',
        [input.account],
      )
      return { account: input.account, cents: Number(rows[0]?.cents) }
    },
  },

  subscriptions: [
    // A batch subscription: all charges that are waiting are booked in one transaction.
    subscribeBatch(payments.charged, async ({ tx, events, emit }) => {
      const charges = events.map(({ event }) => event)
      await tx.query(
        `insert into entries (order_id, account, cents)
         select order_id, account, sign * cents
         from unnest($1::uuid[], $2::int[]) as charge (order_id, cents)
         cross join (values ('cash', 1), ('sales', -1)) as side (account, sign)`,
        [charges.map(({ orderId }) => orderId), charges.map(({ cents }) => cents)],
      )
      for (const { orderId } of charges) emit.booked({ orderId })
    }),
  ],
})
