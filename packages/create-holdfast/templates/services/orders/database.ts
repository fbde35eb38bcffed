import type { SqlExecutor } from 'holdfast'
import { sql } from 'holdfast/services'
import type { Order, Status } from './contract.ts'

export const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export async function insertOrder(tx: SqlExecutor, { orderId, sku, quantity }: Order) {
  const text = 'insert into orders (id, sku, quantity) values ($1, $2, $3)'
  await tx.query(text, [orderId, sku, quantity])
}

export async function setStatus(
  tx: SqlExecutor,
  id: string,
  status: Status,
  reason: string | null,
) {
  await tx.query('update orders set status = $2, reason = $3 where id = $1', [id, status, reason])
}

export async function findOrder(tx: SqlExecutor, id: string) {
  const { rows } = await tx.query<{ status: Status; reason: string | null }>(
    'select status, reason from orders where id = $1',
    [id],
  )
  return rows[0]
}
