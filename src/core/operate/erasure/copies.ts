/**
 * Erases the copies that a `Trace` has found.
 *
 * Invariant:
 *   origin-is-erased-with-its-copies: A job or a run is erased in one transaction with all of its copies, or not at
 *     all. A filter therefore finds it again for as long as a copy is left.
 */
import { isHeldSql } from '../../db/bucket-fence.ts'
import type { Executor } from '../../db/connection.ts'
import { ERASE_SQL } from '../jobs/changes.ts'
import { eraseKeysSql } from './erase-keys.ts'
import { IS_ERASED_SQL } from '../../jobs/columns.ts'
import type { CallerStore } from '../../jobs/store.ts'
import {
  deleteWaiting,
  lockWaitingEdgesSql,
  markConsumedSql,
  selectWaitingSql,
  IS_DEAD_LETTER_SQL,
} from './events.ts'
import { ERASE_RESPONSE_SQL } from './responses.ts'
import { ATTEMPT_MARK_SQL, type Copy, keyOf, Trace } from './trace.ts'

/** A row of `hf.job` as it was before the search for its copies. */
export type MarkedRow = Pick<Copy, 'name' | 'tenant' | 'id' | 'mark'>

/** The reason for skipping work whose copies may no longer be those that were found. */
export const CHANGED_MEANWHILE = 'It or the work that it has started has just changed. Repeat this.'

// In every statement, $1 has the rows as JSON.

const GIVEN = `json_to_recordset($1::text::json) as given(name text, tenant text, id uuid, mark text)`

const IS_GIVEN = `(name, tenant, id) in (select name, tenant, id from ${GIVEN})`

/** A child is younger than its parent (children-are-locked-first in `workflows/tree.ts`). */
const LOCK_JOBS = `
  select name, id::text,
    (${IS_ERASED_SQL} or ${ATTEMPT_MARK_SQL} = mark and ${isHeldSql()})::text as same
  from hf.job as job join ${GIVEN} using (name, tenant, id)
  order by enqueued_at desc
  for no key update of job`

const LOCK_LETTERS = `
  select name, id::text, (${IS_DEAD_LETTER_SQL} and ${isHeldSql()})::text as same
  from hf.waiting_event
  where ${IS_GIVEN}
  for update`

const ERASE_JOBS = `
  with erased as (
    update hf.job
    set ${ERASE_SQL}
    where ${IS_GIVEN}
    returning id, run_id
  )
  select count(hf.delete_run(id)::text)::text as count
  from erased
  where run_id is not null`

const ERASE_RESPONSES = `
  update hf.inbox
  set ${ERASE_RESPONSE_SQL}
  where id in (select id from ${GIVEN})
    and response is not null
    and ${isHeldSql()}`

/** Returns the parameters of a statement, or `undefined` if it has nothing to do. */
function toParams(rows: readonly MarkedRow[]): [string] | undefined {
  const distinct = new Map(rows.map((row) => [keyOf(row), row]))
  if (distinct.size === 0) return undefined
  return [JSON.stringify([...distinct.values()], ['name', 'tenant', 'id', 'mark'])]
}

const withState = (copies: readonly Copy[], state: Copy['state']): Copy[] =>
  copies.filter((each) => each.state === state)

/** Locks rows and their copies, and returns a function that says whether one has changed since it was found. */
export async function lockCopies(
  executor: Executor,
  origins: readonly MarkedRow[],
  copies: readonly Copy[],
): Promise<(row: MarkedRow) => boolean> {
  const letters = withState(copies, 'dead-letter')
  // A job that is missing has expired, whereas a dead letter may have been redriven and delivered.
  const changed = new Set(letters.map(keyOf))
  const lock = async (text: string, params: [string] | undefined): Promise<void> => {
    if (params === undefined) return
    const { rows } = await executor.query<Record<'name' | 'id' | 'same', string>>(text, params)
    for (const row of rows)
      if (row.same === 'true') changed.delete(keyOf(row))
      else changed.add(keyOf(row))
  }
  await lock(LOCK_JOBS, toParams([...origins, ...withState(copies, 'finished')]))
  const letterParams = toParams(letters)
  if (letterParams !== undefined) await executor.query(lockWaitingEdgesSql(IS_GIVEN), letterParams)
  await lock(LOCK_LETTERS, letterParams)
  return (row) => changed.has(keyOf(row))
}

/** Erases copies that `lockCopies` has found unchanged. */
export async function eraseCopies(executor: Executor, copies: readonly Copy[]): Promise<void> {
  const jobs = toParams(withState(copies, 'finished'))
  if (jobs !== undefined) {
    await executor.query(eraseKeysSql(`hf.job where ${IS_GIVEN}`), jobs)
    await executor.query(ERASE_JOBS, jobs)
  }
  const letters = toParams(withState(copies, 'dead-letter'))
  if (letters !== undefined) {
    await executor.query(markConsumedSql(selectWaitingSql(IS_GIVEN)), letters)
    await deleteWaiting(executor, IS_GIVEN, letters)
  }
  const responses = toParams(withState(copies, 'response'))
  if (responses !== undefined) await executor.query(ERASE_RESPONSES, responses)
}

/** Erases the copies that have outlived the row with this ID. Returns the reason if it has to skip them. */
export async function eraseOrphans(
  store: CallerStore,
  id: string,
): Promise<{ readonly isFound: boolean; readonly reason: string | undefined }> {
  const { copies, obstacle, receiver } = (await Trace.of(store, [id])).planFor(id, {
    onlyOwn: true,
  })
  if (obstacle !== undefined || copies.length === 0)
    return { isFound: false, reason: obstacle ?? receiver }
  return store.transact(async ({ executor }) => {
    if (copies.some(await lockCopies(executor, [], copies)))
      return { isFound: true, reason: CHANGED_MEANWHILE }
    await eraseCopies(executor, copies)
    return { isFound: true, reason: receiver }
  })
}
