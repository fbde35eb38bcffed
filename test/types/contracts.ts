/**
 * Two contracts for the type tests, which together contain every kind of operation.
 */
import { event } from 'holdfast'
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

const Order = z.object({ orderId: z.string(), cents: z.int() })

export const orders = contract('orders', {
  place: command({
    input: Order,
    output: z.object({ status: z.literal('pending') }),
    refuses: { tooMuch: z.object({ limitCents: z.int() }) },
    idempotencyKey: (order) => order.orderId,
    idempotencyScope: 'service',
    http: { route: 'POST /orders', status: 202 },
  }),
  get: query({
    input: z.object({ orderId: z.string() }),
    output: z.object({ status: z.string() }),
    freshness: 'read-your-writes',
  }),
  placed: event({ payload: Order, orderingKey: (order) => order.orderId }),
})

export const payments = contract('payments', {
  authorize: command({
    input: Order,
    output: z.object({ authId: z.string() }),
    refuses: { declined: z.object({ reason: z.string() }) },
    idempotencyKey: (order) => order.orderId,
  }),
  release: command({
    input: z.object({ orderId: z.string() }),
    idempotencyKey: (input) => input.orderId,
  }),
  /** The only command without an idempotency key, so it cannot be retried. */
  refund: command({ input: z.object({ orderId: z.string() }) }),
  capture: command({ input: z.object({ orderId: z.string() }), idempotencyKey: 'from-caller' }),
  balance: query({
    input: z.object({ account: z.string() }),
    output: z.object({ cents: z.int() }),
    freshness: '5s',
  }),
  authorized: event({
    payload: z.object({ id: z.string() }),
    orderingKey: (payload) => payload.id,
  }),
})
