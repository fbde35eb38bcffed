/** The transaction helper that the hand-written baselines and the peers share. */
import type { Pool, PoolClient } from 'pg'

/** Runs `work` in a transaction on a connection from a `pg` pool, and returns its result. */
export async function inTransaction<T>(
  pool: Pool,
  work: (client: PoolClient) => Promise<T>,
): Promise<T> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    const result = await work(client)
    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback')
    throw error
  } finally {
    client.release()
  }
}
