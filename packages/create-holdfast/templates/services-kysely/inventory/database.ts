import { kysely } from 'holdfast/kysely'
import type { Kysely } from 'kysely'

interface Tables {
  products: { sku: string; cents: number; available: number }
}
type Tx = Kysely<Tables>

export const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

/** Returns the unit price, or `undefined` if too few are available. */
export async function takeStock(tx: Tx, sku: string, quantity: number) {
  return tx
    .updateTable('products')
    .set((eb) => ({ available: eb('available', '-', quantity) }))
    .where('sku', '=', sku)
    .where('available', '>=', quantity)
    .returning('cents')
    .executeTakeFirst()
}

export async function returnStock(tx: Tx, sku: string, quantity: number) {
  await tx
    .updateTable('products')
    .set((eb) => ({ available: eb('available', '+', quantity) }))
    .where('sku', '=', sku)
    .execute()
}

export async function findStock(tx: Tx, sku: string) {
  return tx.selectFrom('products').select('available').where('sku', '=', sku).executeTakeFirst()
}
