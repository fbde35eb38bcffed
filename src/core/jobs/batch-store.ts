/**
 * The statements that change all jobs of a batch, apart from its fence (`lease.ts`).
 */
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import type { Lease, Outcome } from '../queue/kind.ts'
import { type Release, RELEASE_COLUMNS, RELEASE_SQL, toReleaseRow } from '../queue/transitions.ts'

/** $1, $2 and $3 are the name, the tenant and the owner of the jobs. $4 has the release of each. */
const RELEASE_ALL = `
  update hf.job
  set ${RELEASE_SQL}
  from json_to_recordset($4::text::json) as ending(job_id uuid, ${RELEASE_COLUMNS})
  where (name, tenant, id) = ($1, $2, job_id)
    and owner = $3
  returning id::text, status`

/**
 * Gives up leases of one claim and tenant at once, so that the next claim finds their jobs together. Returns the new
 * status of each job whose lease was not lost.
 *
 * @throws HF_DB_*
 */
export async function releaseAll(
  database: Pick<Database, 'queryAll'>,
  { name, tenant, owner }: Lease,
  releases: ReadonlyMap<string, Release>,
): Promise<ReadonlyMap<string, Outcome['status']>> {
  const endings = Array.from(releases, ([id, each]) => ({ job_id: id, ...toReleaseRow(each) }))
  const params = [name, tenant, owner, JSON.stringify(endings)]
  const { rows } = await queryByIndex<Pick<Outcome, 'status'> & { id: string }>(database, {
    text: RELEASE_ALL,
    params,
  })
  return new Map(rows.map(({ id, status }) => [id, status]))
}

/** Returns the SQL for the time until which the account of a job waits for its batch to fill, or for null. */
export const batchWaitEndSql = (row: string): string => `(
  select min(turn_at)
  from hf.job_turn as turn
  where held_by = 'batch'
    and turn_at > now()
    and (split_part(line, ' ', 1), turn.account) = (${row}.name, ${row}.account)
)`

/** `hf.job_await_batch` has postponed these turns, and recognizes their new name. */
const END_WAITS = `
  update hf.job_turn
  set turn_at = clock_timestamp(),
    held_by = 'batch due'
  where held_by = 'batch'
    and split_part(line, ' ', 1) = any($1::text[])`

/** Lets the batches of these names start although they are not full. Returns true if any has waited. */
export async function endBatchWaits(
  database: Database,
  names: readonly string[],
): Promise<boolean> {
  return names.length > 0 && (await database.query(END_WAITS, [names])).rowCount > 0
}
