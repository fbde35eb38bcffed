/**
 * Places an order in a Prisma transaction. The row, its event and its idempotency key commit together.
 */
import { event, subscribe } from 'holdfast'
import { connectSystem, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export const orders = contract('orders', {
  placed: event({
    payload: z.object({ orderId: z.string(), cents: z.int() }),
    orderingKey: (order) => order.orderId,
  }),
})

const db = sql({ migrations: new URL('migrations/', import.meta.url) })

/** Declares the publisher and subscriber. The system's host delivers the events. */
export const shop = system('shop', {
  services: [
    service(orders, db, { handlers: {} }),
    service(contract('mail', {}), db, {
      handlers: {},
      subscriptions: [subscribe(orders.placed, () => {})],
    }),
  ],
})

const holdfast = connectSystem(shop)

/** Places an order. A repeated call with the same order ID returns the stored result. */
export function place(prisma, { orderId, cents }) {
  return prisma.$transaction(async (tx) => {
    const { emit, runOnce } = holdfast.in(tx)
    return runOnce(`place ${orderId}`, async () => {
      await tx.order.create({ data: { id: orderId, cents } })
      await emit(orders.placed, { orderId, cents })
      return { orderId }
    })
  })
}
