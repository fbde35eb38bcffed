/**
 * The orders contract: placing an order, reading it, and the events `placed` and `paid`.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'
import { User } from '../user.ts'

const LineItem = z.object({ sku: z.string().min(1).max(40), quantity: z.int().min(1).max(100) })

export const Order = z.object({ orderId: z.uuid(), ...LineItem.shape, cents: z.int().positive() })

/** Why an order was rejected. */
export const Reason = z.enum(['soldOut', 'declined', 'expired', 'canceled'])

export const orders = contract(
  'orders',
  {
    /** A customer's requests with the same `Idempotency-Key` create one order. */
    place: command({
      input: LineItem,
      output: z.object({ orderId: z.uuid(), status: z.literal('pending') }),
      refuses: { unknownSku: z.object({ sku: z.string() }) },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /orders', status: 202 },
    }),

    /** Another customer's order is reported as unknown. */
    get: query({
      input: z.object({ orderId: z.uuid() }),
      output: Order.extend({
        status: z.enum(['pending', 'paid', 'rejected']),
        reason: Reason.nullable(),
      }),
      refuses: { unknownOrder: z.object({ orderId: z.uuid() }) },
      freshness: 'read-your-writes',
      http: { route: 'GET /orders/:orderId', errorStatus: { unknownOrder: 404 } },
    }),

    placed: event({
      payload: z.object({ orderId: z.uuid(), customerId: z.string() }),
      orderingKey: (order) => order.orderId,
    }),
    paid: event({ payload: Order, orderingKey: (order) => order.orderId }),
  },
  { principal: User },
)
