import { event } from 'holdfast'
import { command, contract } from 'holdfast/services'
import { z } from 'zod'

const Id = z.string().regex(/^[\w-]{1,64}$/)

export const Order = z.object({
  orderId: Id,
  customer: Id,
  sku: Id,
  points: z.int().min(1).max(1_000),
})

export const orders = contract('orders', {
  place: command({ input: Order, idempotencyKey: (order) => order.orderId }),
  settled: event({
    payload: z.object({ orderId: Id, customer: Id, status: z.enum(['confirmed', 'canceled']) }),
    orderingKey: (order) => order.customer,
    publishTo: 'orders.settled',
  }),
})
