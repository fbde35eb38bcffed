import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

export const Order = z.object({
  orderId: z.string().min(1).max(100),
  sku: z.string().max(100),
  quantity: z.int().min(1).max(1_000),
})
export type Order = z.infer<typeof Order>

export const Status = z.enum(['pending', 'confirmed', 'canceled'])
export type Status = z.infer<typeof Status>

export const orders = contract('orders', {
  place: command({
    input: Order,
    output: z.object({ status: Status }),
    // A repeated request gets the stored response, and does not place a second order.
    idempotencyKey: (order) => order.orderId,
    idempotencyScope: 'service',
    http: { route: 'POST /orders' },
  }),
  get: query({
    input: z.object({ orderId: z.string() }),
    output: z.object({ status: Status, reason: z.string().nullable() }),
    refuses: { notFound: z.object({}) },
    http: { route: 'GET /orders/:orderId', errorStatus: { notFound: 404 } },
  }),
})
