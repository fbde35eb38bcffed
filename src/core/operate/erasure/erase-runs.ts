/**
 * Implements `workflows.erase`. It is loaded on its first use.
 */
import {
  CHANGED_MEANWHILE,
  eraseCopies,
  eraseOrphans,
  lockCopies,
  type MarkedRow,
} from './copies.ts'
import { ATTEMPT_MARK_SQL, Trace } from './trace.ts'
import { type Call, findDeclared } from '../search/filter.ts'
import { findAll } from '../search/search.ts'
import type { Selection } from '../search/selection.ts'
import { type CallerStore, ChangeTally } from '../../jobs/store.ts'
import type { RowKey } from '../search/waits.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import type { ChangeReport } from '../../model/jobs/work-filter.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'
import { eraseEarlyEvents, eraseRun } from '../workflows/end-run.ts'
import { explainRefusal } from '../workflows/run-refusals.ts'
import { workflowNameOf } from '../search/run-snapshots.ts'

interface Found extends MarkedRow {
  readonly runId: string
  readonly isUnmatched: boolean
  readonly isReceiver: boolean
}

const COLUMNS = `name, tenant, id, run_id as "runId", ${ATTEMPT_MARK_SQL} as mark,
  status = 'unmatched' as "isUnmatched", context->'senders' is not null as "isReceiver"`

/**
 * Erases the selected runs with their copies. `named` is the row of a run that the call has named by its ID. If that
 * run has expired, the copies that are left are erased.
 */
export async function eraseRuns(
  call: Call,
  selection: Selection,
  named: { readonly key: RowKey; readonly id: string } | undefined,
): Promise<ChangeReport> {
  const { store } = call
  const tally = new ChangeTally()
  const count = (name: string, tenant: string, id: string, reason: string | undefined): void =>
    tally.count({ name: workflowNameOf(findDeclared(call, name), name), tenant, id }, reason)
  for await (const batch of findAll<Found>(store.executor, selection, () => COLUMNS)) {
    const trace = await Trace.of(
      store,
      batch.map(({ id }) => id),
    )
    for (const run of batch) {
      const reason = await eraseOne(store, trace, run, named ? undefined : selection).catch(
        explainRefusal,
      )
      count(run.name, run.tenant, unqualifyId(run.runId), reason)
    }
  }
  // A request that is confined to its user also misses the runs of other users.
  if (named !== undefined && tally.isEmpty && selection.user === undefined) {
    const [name, tenant, id] = named.key
    const { isFound, reason } = await eraseOrphans(store, id)
    if (isFound || reason !== undefined) count(name, tenant, named.id, reason)
  }
  return tally.report()
}

/** Returns the reason if the run counts as skipped. */
async function eraseOne(
  store: CallerStore,
  trace: Trace,
  found: Found,
  filter: Selection | undefined,
): Promise<string | undefined> {
  const run = { name: found.name.slice(WORKFLOW_JOB_PREFIX.length), id: found.runId, filter }
  // The run may have started since it was found.
  if (found.isUnmatched && (await eraseEarlyEvents(store, run))) return undefined
  const { copies, obstacle, receiver } = trace.planFor(found.id)
  // Two runs that have sent events to each other would otherwise both wait for the other to be erased.
  const refusal = obstacle ?? (found.isReceiver ? undefined : receiver)
  const reason = await eraseRun(store, run, async (executor) => {
    if (refusal !== undefined) return refusal
    const hasChanged = await lockCopies(executor, [found], copies)
    if (hasChanged(found) || copies.some(hasChanged)) return CHANGED_MEANWHILE
    await eraseCopies(executor, copies)
    return undefined
  })
  if (reason === undefined) trace.noteErased([found, ...copies])
  return reason ?? receiver
}
