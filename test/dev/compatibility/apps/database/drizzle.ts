/** A shop on Drizzle. */
import { fileURLToPath } from 'node:url'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { drizzle } from 'drizzle-orm/node-postgres'
import { migrate } from 'drizzle-orm/node-postgres/migrator'
import { pool } from './pool.ts'
import { checkForFraud, HAS_BUG, serve } from './shop.ts'

const orders = pgTable('orders', { id: integer().primaryKey() })
const stock = pgTable('stock', { sku: text().primaryKey(), available: integer().notNull() })

const db = drizzle(pool)
const migrationsFolder = fileURLToPath(new URL('drizzle-migrations', import.meta.url))

await serve(
  async () => migrate(db, { migrationsFolder }),
  async (id) =>
    db.transaction(async (tx) => {
      const read = tx.select().from(stock)
      const [mug] = await (HAS_BUG ? read : read.for('update'))
      const available = mug?.available ?? 0
      await checkForFraud()
      const inserted = await tx.insert(orders).values({ id }).onConflictDoNothing().returning()
      if (inserted.length === 1) await tx.update(stock).set({ available: available - 1 })
    }),
)
