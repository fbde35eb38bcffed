import { type Generated, Kysely, PostgresDialect, type Transaction } from 'kysely'
import pg from 'pg'

type Status = 'pending' | 'paid' | 'failed'

/** Keep these types equal to the tables in `schema.sql`. */
interface Tables {
  orders: { id: string; customer: string; product: string; status: Generated<Status> }
}

export const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
// Without these listeners, `pg` ends the process when the database restarts.
pool.on('error', console.error)
pool.on('connect', (client) => client.on('error', () => {}))

/** The client with which routes and workflows open their transactions. */
export const db = new Kysely<Tables>({ dialect: new PostgresDialect({ pool }) })

type Tx = Transaction<Tables>

export async function insertOrder(tx: Tx, id: string, customer: string, product: string) {
  await tx.insertInto('orders').values({ id, customer, product }).execute()
}

export async function setStatus(tx: Tx, id: string, status: Status) {
  await tx.updateTable('orders').set({ status }).where('id', '=', id).execute()
}

export async function findOrder(id: string, customer: string) {
  return db
    .selectFrom('orders')
    .select(['product', 'status'])
    .where('id', '=', id)
    .where('customer', '=', customer)
    .executeTakeFirst()
}
