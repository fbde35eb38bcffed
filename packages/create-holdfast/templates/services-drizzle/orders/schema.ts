import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import type { Status } from './contract.ts'

export const orders = pgTable('orders', {
  id: text().primaryKey(),
  sku: text().notNull(),
  quantity: integer().notNull(),
  status: text().$type<Status>().notNull().default('pending'),
  reason: text(),
})
