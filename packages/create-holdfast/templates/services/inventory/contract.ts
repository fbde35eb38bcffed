import { command, compensation, contract, query } from 'holdfast/services'
import { z } from 'zod'

export const inventory = contract('inventory', {
  // Without an `http` route, only other services can call an operation.
  reserve: command({
    input: z.object({ orderId: z.string(), sku: z.string(), quantity: z.int().positive() }),
    output: z.object({ totalCents: z.int() }),
    refuses: { outOfStock: z.object({}) },
    idempotencyKey: (reservation) => reservation.orderId,
  }),
  release: compensation('reserve'),
  stock: query({
    input: z.object({ sku: z.string() }),
    output: z.object({ available: z.int() }),
    refuses: { notFound: z.object({}) },
    http: { route: 'GET /stock/:sku', errorStatus: { notFound: 404 } },
  }),
})
