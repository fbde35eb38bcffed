/**
 * The orders service: accepts orders from signed-in customers and runs their checkout.
 *
 * It responds as soon as the order and its workflow are committed, without waiting for other services.
 */
import { requirePrincipal, service } from 'holdfast/services'
import { authenticate } from '../user.ts'
import { card, checkout, stock } from './checkout.ts'
import { orders } from './contract.ts'
import { database } from './database.ts'

export const ordersService = service(orders, database, {
  uses: [stock, card],
  workflows: [checkout],
  authenticate,
  authorize: { place: 'authenticated', get: 'authenticated' },
  objectives: {
    place: { availability: 0.999, latency: { within: '300ms', target: 0.99 } },
    get: { availability: 0.999 },
  },

  handlers: {
    place: async ({ tx, input, principal, workflows, emit, refuse, log }) => {
      const price = await tx
        .selectFrom('prices')
        .select('cents')
        .where('sku', '=', input.sku)
        .executeTakeFirst()
      if (price === undefined) return refuse.unknownSku({ sku: input.sku })

      const orderId = crypto.randomUUID()
      const customerId = requirePrincipal(principal).id
      const item = { ...input, cents: price.cents * input.quantity }
      await tx
        .insertInto('orders')
        .values({ order_id: orderId, customer_id: customerId, ...item })
        .execute()
      await workflows.start(checkout, { orderId, ...item })
      emit.placed({ orderId, customerId })
      log.info('order placed', { orderId, ...item })
      return { orderId, status: 'pending' }
    },

    get: async ({ tx, input, principal, refuse }) => {
      const order = await tx
        .selectFrom('orders')
        .select(['order_id as orderId', 'sku', 'quantity', 'cents', 'status', 'reason'])
        .where('order_id', '=', input.orderId)
        .where('customer_id', '=', requirePrincipal(principal).id)
        .executeTakeFirst()
      return order ?? refuse.unknownOrder({ orderId: input.orderId })
    },
  },
})
