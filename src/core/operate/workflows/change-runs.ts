/**
 * Cancels, retries or dismisses the runs that the application has selected.
 *
 * A filter only finds candidates. Each run is then changed by the function that operators use, which checks the filter
 * again under the run's lock and decides whether the change is safe.
 */
import { type Call, findDeclared } from '../search/filter.ts'
import { assertTenantNotMissing } from '../search/missing-tenant.ts'
import { assertOwnWork } from '../search/own-work.ts'
import { findAll } from '../search/search.ts'
import type { Selection } from '../search/selection.ts'
import { ChangeTally } from '../../jobs/store.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import type { ChangeReport, RepairOptions, TenantOption } from '../../model/jobs/work-filter.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'
import { cancelSelectedRun, dismissRun } from './end-run.ts'
import { retryRun } from '../repairs/retry-run.ts'
import type { RunTarget } from './change-run.ts'
import { explainRefusal } from './run-refusals.ts'
import { listRepeatable } from '../repairs/repair-request.ts'
import { type RunRow, workflowNameOf } from '../search/run-snapshots.ts'

/** What is to happen to each run. */
export type RunChange =
  | { readonly verb: 'cancel' | 'dismiss' }
  | { readonly verb: 'retry'; readonly allowed: RepairOptions }

/** The runs that a call names. */
export interface SelectedRuns {
  readonly selection: Selection
  readonly isById: boolean
  /** The argument in which the caller could have named a tenant. */
  readonly typed: TenantOption
}

interface Action {
  /** What is added to a filter that names neither a status nor an ID. */
  narrow?(selection: Selection): Partial<Selection>
  /** Returns the reason if the run counts as skipped. */
  apply(call: Call, run: RunTarget): Promise<string | undefined>
}

const CANCEL: Action = {
  narrow: () => ({ statuses: ['unfinished', 'failed', 'compensated'] }),
  async apply({ store }, run) {
    const result = await cancelSelectedRun(store, run)
    if (result === 'canceled') return undefined
    if (result === 'pending') return 'It is compensated only if the pivot in progress fails.'
    return result === 'too-late' ? 'It has passed its pivot.' : `It is already ${result}.`
  },
}

const retryAction = (allowed: RepairOptions): Action => ({
  // Every error contains the empty text, so this leaves out the runs that have no problem.
  narrow: ({ error = '' }) => ({ error }),
  async apply({ store }, run) {
    await retryRun(store, { ...run, ...allowed, repeatableJobs: listRepeatable(store.declared) })
    return undefined
  },
})

const DISMISS: Action = {
  narrow: () => ({ statuses: ['failed', 'compensated'] }),
  async apply({ store }, run) {
    await dismissRun(store, run)
    return undefined
  },
}

function toAction(change: RunChange): Action {
  if (change.verb === 'retry') return retryAction(change.allowed)
  return change.verb === 'cancel' ? CANCEL : DISMISS
}

/** Changes each run in a transaction of its own, unless the call belongs to one. */
export async function changeSelectedRuns(
  call: Call,
  change: RunChange,
  { selection: given, isById, typed }: SelectedRuns,
): Promise<ChangeReport> {
  const action = toAction(change)
  const selection = {
    ...given,
    ...((given.statuses ?? given.ids) === undefined && action.narrow?.(given)),
  }
  await assertOwnWork(call.store, selection)
  const tally = new ChangeTally()
  // A parent is older than its children, so it is changed first, and may change them too.
  const batches = findAll<Pick<RunRow, 'name' | 'tenant' | 'id'>>(
    call.store.executor,
    selection,
    () => 'name, tenant, run_id as id',
  )
  for await (const batch of batches)
    for (const { name, tenant, id } of batch) {
      const filter = isById ? undefined : selection
      const run = { name: name.slice(WORKFLOW_JOB_PREFIX.length), id, filter }
      const reason = await action.apply(call, run).catch(explainRefusal)
      const known = { name: workflowNameOf(findDeclared(call, name), name), tenant }
      tally.count({ ...known, id: unqualifyId(id) }, reason)
    }
  const report = tally.report()
  if (report.changed + report.skipped === 0) await assertTenantNotMissing(call, selection, typed)
  return report
}
