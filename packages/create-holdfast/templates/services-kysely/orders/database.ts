import { kysely } from 'holdfast/kysely'
import type { Generated, Kysely } from 'kysely'
import type { Order, Status } from './contract.ts'

interface Tables {
  orders: {
    id: string
    sku: string
    quantity: number
    status: Generated<Status>
    reason: string | null
  }
}
type Tx = Kysely<Tables>

export const database = kysely<Tables>({ migrations: new URL('./migrations/', import.meta.url) })

export async function insertOrder(tx: Tx, { orderId, sku, quantity }: Order) {
  await tx.insertInto('orders').values({ id: orderId, sku, quantity }).execute()
}

export async function setStatus(tx: Tx, id: string, status: Status, reason: string | null) {
  await tx.updateTable('orders').set({ status, reason }).where('id', '=', id).execute()
}

export async function findOrder(tx: Tx, id: string) {
  return tx
    .selectFrom('orders')
    .select(['status', 'reason'])
    .where('id', '=', id)
    .executeTakeFirst()
}
