/**
 * The cart contract: a customer's own cart, and a listing of the largest carts for staff.
 */
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'
import { User } from '../user.ts'

const sku = z.string().min(1).max(40)
const Cart = z.object({ lines: z.array(z.object({ sku, quantity: z.int().positive() })) })

export const cart = contract(
  'cart',
  {
    /** Adds to the quantity of a product. */
    add: command({
      input: z.object({ sku, quantity: z.int().min(1).max(100) }),
      output: Cart,
      refuses: { full: z.object({}) },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /cart/lines' },
    }),

    remove: command({
      input: z.object({ sku }),
      output: Cart,
      idempotencyKey: 'from-caller',
      http: { route: 'DELETE /cart/lines/:sku' },
    }),

    /** A slightly old cart does no harm, because an order names its own product. */
    view: query({
      input: z.object({}),
      output: Cart,
      freshness: 'eventual',
      http: { route: 'GET /cart' },
    }),

    /** Returns the ten carts with the most items. */
    largest: query({
      input: z.object({}),
      output: z.object({ carts: z.array(z.object({ customerId: z.string(), items: z.int() })) }),
      http: { route: 'GET /carts' },
    }),
  },
  { principal: User },
)
