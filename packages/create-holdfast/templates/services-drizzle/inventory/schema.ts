import { integer, pgTable, text } from 'drizzle-orm/pg-core'

export const products = pgTable('products', {
  sku: text().primaryKey(),
  cents: integer().notNull(),
  available: integer().notNull(),
})
