/**
 * A vendor that records each call in the database, outside Holdfast's transactions.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'

export function connectVendor() {
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, max: 2 })
  return {
    async call(name: string, key: string): Promise<void> {
      await pool.query('insert into vendor_calls (name, idempotency_key) values ($1, $2)', [
        name,
        key,
      ])
      while ((await pool.query('select from held_calls where name = $1', [name])).rowCount)
        await sleep(100)
    },
    close: () => pool.end(),
  }
}
