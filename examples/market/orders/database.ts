/**
 * The database of the orders service, which its handlers and its workflow share.
 */
import { kysely } from 'holdfast/kysely'
import type { Generated } from 'kysely'
import type { z } from 'zod'
import type { Reason } from './contract.ts'

interface Tables {
  readonly prices: { readonly sku: string; readonly cents: number }
  readonly orders: {
    readonly order_id: string
    readonly customer_id: string
    readonly sku: string
    readonly quantity: number
    readonly cents: number
    readonly status: Generated<'pending' | 'paid' | 'rejected'>
    readonly reason: z.infer<typeof Reason> | null
  }
}

export const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })
