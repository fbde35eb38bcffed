import { eq } from 'drizzle-orm'
import type { NodePgDatabase as Tx } from 'drizzle-orm/node-postgres'
import { drizzle } from 'holdfast/drizzle'
import type { Order, Status } from './contract.ts'
import { orders } from './schema.ts'

export const database = drizzle({ migrations: new URL('./migrations/', import.meta.url) })

export async function insertOrder(tx: Tx, { orderId, sku, quantity }: Order) {
  await tx.insert(orders).values({ id: orderId, sku, quantity })
}

export async function setStatus(tx: Tx, id: string, status: Status, reason: string | null) {
  await tx.update(orders).set({ status, reason }).where(eq(orders.id, id))
}

export async function findOrder(tx: Tx, id: string) {
  const [order] = await tx
    .select({ status: orders.status, reason: orders.reason })
    .from(orders)
    .where(eq(orders.id, id))
  return order
}
