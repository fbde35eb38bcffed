/** Prepares and observes the database of a `workflows` subject, from outside the subject's process. */
import type { Client } from 'pg'

/** Copies the one workflow that the engine has put to sleep. The copies have random IDs and wake at different times. */
export async function addSleepingWorkflows(client: Client, count: number): Promise<void> {
  const { rowCount } = await client.query(
    `insert into hf.job (name, tenant, id, run_id, status, priority, input, context, checkpoint, commits, retention_ms, started_at, wake_at)
     select name, tenant, copy.id, copy.id::text, status, priority, input, context, checkpoint, commits, retention_ms, started_at,
       wake_at + n * interval '10 milliseconds'
     from hf.job, (select n, gen_random_uuid() as id from generate_series(1, $1) as n order by 2) as copy
     where name = 'workflow:sleeping' and status = 'scheduled'`,
    [count],
  )
  if (rowCount !== count)
    throw new Error(`Expected ${count} sleeping workflows, but added ${rowCount}.`)
  // Otherwise the server would do this work during a sample.
  await client.query('vacuum analyze hf.job')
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
