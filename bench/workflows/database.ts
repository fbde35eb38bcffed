/** Observes the database of a `workflows` subject, from outside the subject's process. */
import type { Client } from 'pg'

/** Returns the number of rows that local steps have inserted since the last call. */
export async function takeEffectCount(client: Client): Promise<number> {
  return (await client.query('delete from effects')).rowCount ?? 0
}

/** Returns a counter of the transactions that have written, each of which waits for the disk. */
export async function countCommits(client: Client): Promise<number> {
  const { rows } = await client.query<{ id: string }>('select pg_current_xact_id()::text as id')
  return Number(rows[0]?.id)
}
