import type { SqlExecutor } from 'holdfast'
import { sql } from 'holdfast/services'

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** Returns the unit price, or `undefined` if too few are available. */
export async function takeStock(tx: SqlExecutor, sku: string, quantity: number) {
  const { rows } = await tx.query<{ cents: number }>(
    'update products set available = available - $2 where sku = $1 and available >= $2 returning cents',
    [sku, quantity],
  )
  return rows[0]
}

export async function returnStock(tx: SqlExecutor, sku: string, quantity: number) {
  await tx.query('update products set available = available + $2 where sku = $1', [sku, quantity])
}

export async function findStock(tx: SqlExecutor, sku: string) {
  const { rows } = await tx.query<{ available: number }>(
    'select available from products where sku = $1',
    [sku],
  )
  return rows[0]
}
