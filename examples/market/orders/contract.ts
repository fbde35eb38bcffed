/**
 * The orders contract: placing an order, reading it, and the `placed` event.
 */
import { command, contract, event, query } from 'holdfast'
import { z } from 'zod'

const LineItem = z.object({ sku: z.string().min(1).max(40), quantity: z.int().min(1).max(100) })

const Order = z.object({
  orderId: z.uuid(),
  ...LineItem.shape,
  cents: z.int().positive(),
  status: z.enum(['pending', 'paid', 'rejected']),
  /** Why the order was rejected, or null if it was not. */
  reason: z.enum(['soldOut', 'declined']).nullable(),
})

export const orders = contract('orders', {
  /** The client supplies the `Idempotency-Key`. Requests with the same key create one order. */
  place: command({
    input: LineItem,
    output: z.object({ orderId: z.uuid(), status: z.literal('pending') }),
    refuses: { unknownSku: z.object({ sku: z.string() }) },
    idempotencyKey: 'from-caller',
    http: { route: 'POST /orders', status: 202 },
  }),

  get: query({
    input: z.object({ orderId: z.uuid() }),
    output: Order,
    refuses: { unknownOrder: z.object({ orderId: z.uuid() }) },
    freshness: 'read-your-writes',
    http: { route: 'GET /orders/:orderId' },
  }),

  placed: event({
    payload: Order.pick({ orderId: true, sku: true, quantity: true, cents: true }),
    orderingKey: (order) => order.orderId,
  }),
})
