/**
 * Implements `jobs.erase`. It is loaded on its first use.
 */
import type { ChangeReport } from '../../model/jobs/work-filter.ts'
import { type Candidate, changeBatch, decisionSql, explainSkip } from '../jobs/changes.ts'
import { IS_EXPIRED_SQL } from '../../jobs/failures.ts'
import { findAll } from '../search/search.ts'
import type { Bind, Selection } from '../search/selection.ts'
import { type CallerStore, ChangeTally } from '../../jobs/store.ts'
import {
  CHANGED_MEANWHILE,
  eraseCopies,
  eraseOrphans,
  lockCopies,
  type MarkedRow,
} from './copies.ts'
import { ATTEMPT_MARK_SQL, Trace } from './trace.ts'

type Found = Candidate & MarkedRow

/** Finds the job $1 under any name and tenant. */
const SELECT_ANYWHERE = `
  select 1 as found
  from hf.job as job
  where id::text = $1::text
    and not ${IS_EXPIRED_SQL}`

/**
 * Erases the selected jobs with their copies. If the call has named an `id` whose job has expired, it erases the
 * copies that are left. If it throws, earlier batches stay committed.
 */
export async function eraseJobs(
  store: CallerStore,
  selection: Selection,
  id: string | undefined,
): Promise<ChangeReport> {
  const columns = (bind: Bind): string =>
    `name, tenant, id, ${ATTEMPT_MARK_SQL} as mark, ${decisionSql(bind, 'erase', selection, {})}`
  const tally = new ChangeTally()
  for await (const found of findAll<Found>(store.executor, selection, columns)) {
    for (const job of found) if (job.refusal !== null) tally.skip(job, explainSkip(job, {}))
    const finished = found.filter(({ refusal }) => refusal === null)
    for (const [job, reason] of await eraseBatch(store, selection, finished))
      tally.count(job, reason)
  }
  // Without the job's row, nothing says that its copies belong to the user of a request.
  if (id === undefined || !tally.isEmpty || selection.user !== undefined) return tally.report()
  if ((await store.executor.query(SELECT_ANYWHERE, [id])).rows.length === 0) {
    const { isFound, reason } = await eraseOrphans(store, id)
    const job = { name: selection.names?.[0] ?? '', tenant: selection.tenant ?? '', id }
    if (isFound || reason !== undefined) tally.count(job, reason)
  }
  return tally.report()
}

type Outcome = readonly [job: Candidate, reasonToSkip: string | undefined]

async function eraseBatch(
  store: CallerStore,
  selection: Selection,
  jobs: readonly Found[],
): Promise<readonly Outcome[]> {
  const trace = await Trace.of(
    store,
    jobs.map(({ id }) => id),
  )
  const plans = jobs.map((job) => {
    const { copies, obstacle, receiver } = trace.planFor(job.id)
    return { job, copies, obstacle: obstacle ?? receiver }
  })
  const refused = plans.flatMap(({ job, obstacle }): Outcome[] =>
    obstacle ? [[job, obstacle]] : [],
  )
  const possible = plans.filter(({ obstacle }) => obstacle === undefined)
  if (possible.length === 0) return refused
  return store.transact(async (tx) => {
    const hasChanged = await lockCopies(
      tx.executor,
      possible.map(({ job }) => job),
      possible.flatMap(({ copies }) => copies),
    )
    const { same = [], changed = [] } = Object.groupBy(possible, ({ job, copies }) =>
      hasChanged(job) || copies.some(hasChanged) ? 'changed' : 'same',
    )
    const done = await changeBatch(
      tx,
      'erase',
      selection,
      same.map(({ job }) => job),
      {},
    )
    const erased = new Set(done.flatMap(({ id, refusal }) => (refusal === null ? id : [])))
    await eraseCopies(
      tx.executor,
      same.flatMap(({ job, copies }) => (erased.has(job.id) ? copies : [])),
    )
    return [
      ...refused,
      ...changed.map(({ job }): Outcome => [job, CHANGED_MEANWHILE]),
      ...done.map((job): Outcome => [job, erased.has(job.id) ? undefined : explainSkip(job, {})]),
    ]
  })
}
