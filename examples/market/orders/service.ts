/**
 * The orders service: accepts orders and records their final status.
 *
 * It responds as soon as the order is committed. Exactly one event later completes the order:
 * `inventory.soldOut`, `payments.declined` or `ledger.booked`.
 */
import { service, subscribe } from 'holdfast'
import { kysely } from 'holdfast/kysely'
import type { Kysely } from 'kysely'
import { inventory } from '../inventory/contract.ts'
import { ledger } from '../ledger/contract.ts'
import { payments } from '../payments/contract.ts'
import { orders } from './contract.ts'

interface Tables {
  readonly prices: { readonly sku: string; readonly cents: number }
  readonly orders: {
    readonly order_id: string
    readonly sku: string
    readonly quantity: number
    readonly cents: number
    readonly status: 'pending' | 'paid' | 'rejected'
    readonly reason: 'soldOut' | 'declined' | null
  }
}

const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

export const ordersService = service(orders, database, {
  authorize: { place: 'anyone', get: 'anyone' },
  handlers: {
    place: async ({ tx, input, emit, refuse }) => {
      const price = await tx
        .selectFrom('prices')
        .select('cents')
        .where('sku', '=', input.sku)
        .executeTakeFirst()
      if (price === undefined) return refuse.unknownSku({ sku: input.sku })

      const { sku, quantity } = input
      const orderId = crypto.randomUUID()
      const cents = price.cents * quantity
      await tx
        .insertInto('orders')
        .values({ order_id: orderId, sku, quantity, cents, status: 'pending', reason: null })
        .execute()
      emit.placed({ orderId, sku, quantity, cents })
      return { orderId, status: 'pending' }
    },

    get: async ({ tx, input, refuse }) => {
      const order = await tx
        .selectFrom('orders')
        .select(['order_id as orderId', 'sku', 'quantity', 'cents', 'status', 'reason'])
        .where('order_id', '=', input.orderId)
        .executeTakeFirst()
      return order ?? refuse.unknownOrder({ orderId: input.orderId })
    },
  },

  subscriptions: [
    subscribe(ledger.booked, async ({ tx, event }) => {
      await completeOrder(tx, event.orderId, { status: 'paid', reason: null })
    }),
    subscribe(inventory.soldOut, async ({ tx, event }) => {
      await completeOrder(tx, event.orderId, { status: 'rejected', reason: 'soldOut' })
    }),
    subscribe(payments.declined, async ({ tx, event }) => {
      await completeOrder(tx, event.orderId, { status: 'rejected', reason: 'declined' })
    }),
  ],
})

/**
 * Sets the final status of a pending order. Throws if it is no longer pending, instead of
 * overwriting the status.
 */
async function completeOrder(
  tx: Kysely<Tables>,
  orderId: string,
  result: Pick<Tables['orders'], 'status' | 'reason'>,
): Promise<void> {
  await tx
    .updateTable('orders')
    .set(result)
    .where('order_id', '=', orderId)
    .where('status', '=', 'pending')
    .returning('order_id')
    .executeTakeFirstOrThrow()
}
