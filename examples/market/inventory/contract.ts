/**
 * The inventory contract: stock levels, restocking, and reservations for orders.
 */
import { command, compensation, contract, query } from 'holdfast/services'
import { z } from 'zod'
import { User } from '../user.ts'

const sku = z.string().min(1).max(40)
const Stock = z.object({ sku, available: z.int().min(0) })

export const inventory = contract(
  'inventory',
  {
    stock: query({
      input: z.object({ sku }),
      output: Stock,
      refuses: { unknownSku: z.object({ sku }) },
      // Stock is limited, so a lagging replica would offer items that are already gone.
      freshness: 'primary',
      http: { route: 'GET /stock/:sku', errorStatus: { unknownSku: 404 } },
    }),

    restock: command({
      input: z.object({ sku, quantity: z.int().min(1).max(10_000) }),
      output: Stock,
      refuses: { unknownSku: z.object({ sku }) },
      idempotencyKey: 'from-caller',
      http: { route: 'POST /stock/:sku/restock', errorStatus: { unknownSku: 404 } },
    }),

    /** Holds stock for one minute. */
    reserve: command({
      input: z.object({ orderId: z.uuid(), sku, quantity: z.int().positive() }),
      refuses: { soldOut: z.object({}) },
      idempotencyKey: 'from-caller',
    }),
    release: compensation('reserve'),

    /** Marks held stock as sold, so that it no longer expires. */
    confirm: command({
      input: z.object({ orderId: z.uuid() }),
      refuses: { expired: z.object({}) },
      idempotencyKey: 'from-caller',
    }),
    unconfirm: compensation('confirm'),
  },
  { principal: User },
)
