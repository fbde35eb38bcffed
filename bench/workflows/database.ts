/** Prepares and observes the database of a `workflows` subject, from outside the subject's process. */
import type { Client } from 'pg'

/** Copies the one workflow that the engine has put to sleep. The copies have random IDs and wake at different times. */
export async function addSleepingWorkflows(client: Client, count: number): Promise<void> {
  const { rowCount } = await client.query(
    `insert into hf.workflow (name, id, status, key, definition, fingerprint, context, progress, token, wake_at)
     select name, copy.id, status, key, definition, fingerprint, context, progress, token,
       wake_at + n * interval '10 milliseconds'
     from hf.workflow, (select n, gen_random_uuid()::text as id from generate_series(1, $1) as n order by 2) as copy
     where name = 'sleeping' and owner is null and not is_ready`,
    [count],
  )
  if (rowCount !== count)
    throw new Error(`Expected ${count} sleeping workflows, but added ${rowCount}.`)
  // Otherwise the server would do this work during a sample.
  await client.query('vacuum analyze hf.workflow')
  await client.query('checkpoint')
}

/** Returns the number of rows that local steps have inserted since the last call. */
export async function takeEffectCount(client: Client): Promise<number> {
  return (await client.query('delete from effects')).rowCount ?? 0
}

/** Returns a counter of the transactions that have written, each of which waits for the disk. */
export async function countCommits(client: Client): Promise<number> {
  const { rows } = await client.query<{ id: string }>('select pg_current_xact_id()::text as id')
  return Number(rows[0]?.id)
}
