import { and, eq, gte, sql } from 'drizzle-orm'
import type { NodePgDatabase as Tx } from 'drizzle-orm/node-postgres'
import { drizzle } from 'holdfast/drizzle'
import { products } from './schema.ts'

export const database = drizzle({ migrations: new URL('./migrations/', import.meta.url) })

/** Returns the unit price, or `undefined` if too few are available. */
export async function takeStock(tx: Tx, sku: string, quantity: number) {
  const [product] = await tx
    .update(products)
    .set({ available: sql`${products.available} - ${quantity}` })
    .where(and(eq(products.sku, sku), gte(products.available, quantity)))
    .returning({ cents: products.cents })
  return product
}

export async function returnStock(tx: Tx, sku: string, quantity: number) {
  await tx
    .update(products)
    .set({ available: sql`${products.available} + ${quantity}` })
    .where(eq(products.sku, sku))
}

export async function findStock(tx: Tx, sku: string) {
  const [product] = await tx
    .select({ available: products.available })
    .from(products)
    .where(eq(products.sku, sku))
  return product
}
