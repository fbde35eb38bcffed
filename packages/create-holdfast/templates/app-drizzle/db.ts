import { and, eq } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgTable, text, uuid } from 'drizzle-orm/pg-core'
import type { TransactionOf } from 'holdfast'
import pg from 'pg'

type Status = 'pending' | 'paid' | 'failed'

/** Keep this equal to the table in `schema.sql`. */
export const orders = pgTable('orders', {
  id: uuid().primaryKey(),
  customer: text().notNull(),
  product: text().notNull(),
  status: text().$type<Status>().notNull().default('pending'),
})

export const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
// Without a listener, `pg` ends the process when the database restarts.
pool.on('error', console.error)

/** The client with which routes and workflows open their transactions. */
export const db = drizzle(pool)

type Tx = TransactionOf<typeof db>

export async function insertOrder(tx: Tx, id: string, customer: string, product: string) {
  await tx.insert(orders).values({ id, customer, product })
}

export async function setStatus(tx: Tx, id: string, status: Status) {
  await tx.update(orders).set({ status }).where(eq(orders.id, id))
}

export async function findOrder(id: string, customer: string) {
  const [order] = await db
    .select({ product: orders.product, status: orders.status })
    .from(orders)
    .where(and(eq(orders.id, id), eq(orders.customer, customer)))
  return order
}
