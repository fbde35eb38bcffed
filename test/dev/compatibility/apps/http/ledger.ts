/** Records charges. With `BUG`, it ignores the idempotency key. */
import pg from 'pg'

const pool = new pg.Pool({ connectionString: 'postgres://app@localhost:5432/app' })
pool.on('error', console.error)
pool.on('connect', (client) => client.on('error', console.error))

export async function charge(order: number, key: unknown): Promise<void> {
  await pool.query('insert into charges values ($1, $2) on conflict do nothing', [
    order,
    process.env['BUG'] === undefined ? key : null,
  ])
}
