/** A `pg` pool that survives lost connections. */
import pg from 'pg'
import { DATABASE_URL } from './shop.ts'

export const pool: pg.Pool = new pg.Pool({
  connectionString: DATABASE_URL,
  ssl: { rejectUnauthorized: true },
})
pool.on('error', console.error)
pool.on('connect', (client) => client.on('error', console.error))

/** Runs `work` in a transaction. After a failure, closing the connection rolls it back. */
export async function transaction(
  work: (client: pg.PoolClient) => Promise<unknown>,
): Promise<void> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    await work(client)
    await client.query('commit')
    client.release()
  } catch (error) {
    client.release(true)
    throw error
  }
}

/** Inserts an order. Returns false if it already exists. */
export async function insertOrder(client: pg.PoolClient, id: number): Promise<boolean> {
  const text = 'insert into orders values ($1) on conflict do nothing'
  return (await client.query({ name: 'insert-order', text, values: [id] })).rowCount === 1
}
