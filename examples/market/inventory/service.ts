/**
 * The inventory service: tracks stock and reserves it for orders.
 *
 * A reservation is `held` until it is `sold`, or `released` back into stock. Each change is a
 * conditional `update`, so only one of two orders gets the last item, and a reservation that is
 * confirmed just as it expires is either sold or released, never both.
 */
import { schedule } from 'holdfast'
import { service } from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import type { Generated, Kysely } from 'kysely'
import { authenticate } from '../user.ts'
import { inventory } from './contract.ts'

interface Tables {
  readonly stock: { readonly sku: string; readonly supplied: number; readonly available: number }
  readonly reservations: {
    readonly order_id: string
    readonly sku: string
    readonly quantity: number
    readonly status: Generated<'held' | 'sold' | 'released'>
    readonly expires_at: Generated<Date>
  }
}

const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

export const inventoryService = service(inventory, database, {
  authenticate,
  authorize: { stock: 'anyone', restock: ({ principal }) => principal.isStaff },

  handlers: {
    stock: async ({ tx, input, refuse }) => {
      const stock = await tx
        .selectFrom('stock')
        .select(['sku', 'available'])
        .where('sku', '=', input.sku)
        .executeTakeFirst()
      return stock ?? refuse.unknownSku({ sku: input.sku })
    },

    restock: async ({ tx, input, refuse }) => {
      const stock = await tx
        .updateTable('stock')
        .set(({ eb }) => ({
          supplied: eb('supplied', '+', input.quantity),
          available: eb('available', '+', input.quantity),
        }))
        .where('sku', '=', input.sku)
        .returning(['sku', 'available'])
        .executeTakeFirst()
      return stock ?? refuse.unknownSku({ sku: input.sku })
    },

    reserve: async ({ tx, input: { orderId, sku, quantity }, refuse }) => {
      const taken = await tx
        .updateTable('stock')
        .set(({ eb }) => ({ available: eb('available', '-', quantity) }))
        .where('sku', '=', sku)
        .where('available', '>=', quantity)
        .returning('sku')
        .executeTakeFirst()
      if (taken === undefined) return refuse.soldOut({})
      // Nothing depends on its result, so it is sent with COMMIT.
      tx.defer(tx.insertInto('reservations').values({ order_id: orderId, sku, quantity }))
      return undefined
    },

    release: ({ tx, input }) => release(tx, [input.orderId]),

    confirm: async ({ tx, input, refuse }) => {
      const sold = await tx
        .updateTable('reservations')
        .set({ status: 'sold' })
        .where('order_id', '=', input.orderId)
        .where('status', '=', 'held')
        .returning('order_id')
        .executeTakeFirst()
      return sold === undefined ? refuse.expired({}) : undefined
    },

    unconfirm: async ({ tx, input }) => {
      await tx
        .updateTable('reservations')
        .set({ status: 'held' })
        .where('order_id', '=', input.orderId)
        .execute()
    },
  },

  schedules: [
    // Lets other customers buy the stock of a checkout that is making no progress.
    schedule({
      name: 'expire',
      cron: '*/15 * * * * *',
      missed: 'latest',
      run: async ({ tx, scheduledAt }) => {
        const expired = await tx
          .selectFrom('reservations')
          .select('order_id')
          .where('status', '=', 'held')
          .where('expires_at', '<', scheduledAt)
          .limit(1_000)
          .execute()
        const orderIds = expired.map((reservation) => reservation.order_id)
        if (orderIds.length > 0) await release(tx, orderIds)
      },
    }),
  ],
})

/** Returns reservations to stock, except those that are already sold or released. */
async function release(tx: Kysely<Tables>, orderIds: readonly string[]): Promise<void> {
  const released = await tx
    .updateTable('reservations')
    .set({ status: 'released' })
    .where('order_id', 'in', orderIds)
    .where('status', '=', 'held')
    .returning(['sku', 'quantity'])
    .execute()
  for (const { sku, quantity } of released) {
    await tx
      .updateTable('stock')
      .set(({ eb }) => ({ available: eb('available', '+', quantity) }))
      .where('sku', '=', sku)
      .execute()
  }
}
