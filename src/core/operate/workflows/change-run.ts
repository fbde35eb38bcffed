/**
 * Changes one run under its lock. The change of an operator commits with its audit entry.
 *
 * It depends only on the journal and not on the declared function, so it also works when the deployed function
 * cannot continue a run.
 */
import { auditStatement, type Operator } from '../../db/audit.ts'
import type { WorkflowStatus } from '../../model/workflows/workflow-client.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { type Bind, buildStatement, matchesSql, type Selection } from '../search/selection.ts'
import { IS_ERASED_SQL } from '../../jobs/columns.ts'
import { CAN_DISMISS_SQL, IS_DISMISSED_SQL, IS_EXPIRED_SQL } from '../../jobs/failures.ts'
import { type Store, type StoreTransaction, withJsonRows } from '../../jobs/store.ts'
import { RepairRefused } from '../repairs/repair-request.ts'
import { ROW_COLUMNS, type StoredRow } from '../repairs/repair-store.ts'
import { RUN_STATUS_SQL } from '../../workflows/status.ts'
import { toOutline } from '../../workflows/stored-journal.ts'
import { lockAllBelow, type Query } from '../../workflows/tree.ts'
import { notFound, refuse, type RunName } from './run-refusals.ts'

/** The run that an action is for. If a `filter` has selected it, the action checks that again under the row's lock. */
export interface RunTarget extends RunName {
  readonly filter?: Selection | undefined
}

/** Matches one run. $1 is the name of the workflow, and $2 is the ID of the run with its tenant. */
export const HAS_NAME: string = `name = '${WORKFLOW_JOB_PREFIX}' || $1::text and run_id = $2`

interface SelectedRun extends StoredRow {
  readonly isMatch: boolean
  /** Its `status` is only the phase. */
  readonly shownStatus: WorkflowStatus
  readonly isErased: boolean
  readonly isNeeded: boolean
  readonly canDismiss: boolean
  readonly isDismissed: boolean
  readonly eventTypes: readonly string[]
}

/** Selects a `SelectedRun`. */
const selectRunSql = (bind: Bind, { name, id, filter }: RunTarget): string => `
  select ${ROW_COLUMNS},
    ${filter === undefined ? 'true' : matchesSql(bind, filter)} as "isMatch",
    array(select distinct type from hf.workflow_event where run = job.id) as "eventTypes",
    ${RUN_STATUS_SQL} as "shownStatus",
    ${IS_ERASED_SQL} as "isErased",
    ${CAN_DISMISS_SQL} is true as "canDismiss",
    (${IS_DISMISSED_SQL}) is true as "isDismissed",
    hf.is_job_needed(parent) is true as "isNeeded"
  from hf.job as job
  where name = ${bind(WORKFLOW_JOB_PREFIX + name)}
    and run_id = ${bind(id)}
    and status <> 'unmatched'
    and not ${IS_EXPIRED_SQL}`

interface Change<T> {
  /** Locks the descendants that the change needs, which precede the run (children-are-locked-first in `tree.ts`). */
  lockChildren(query: Query, run: StoredRow): Promise<unknown>
  /** Returns its result, and the action for the audit log unless it has changed nothing. */
  apply(
    query: Query,
    run: SelectedRun,
    tx: StoreTransaction,
  ): Promise<readonly [result: T, action: string | undefined]>
}

/**
 * Changes a run while its row is locked, so that no worker can save the run meanwhile. A refusal precedes every write,
 * so it leaves a transaction of the application usable.
 */
export async function changeRun<T>(
  store: Store,
  run: RunTarget,
  operator: Operator | undefined,
  change: Change<T>,
): Promise<T> {
  const { name, id } = run
  return store.transact(async (tx) => {
    const executor = tx.byIndex ?? withJsonRows(tx.executor)
    const query: Query = (text, params) => executor.query(text, params)
    const read = async (): Promise<SelectedRun> => {
      const { text, params } = buildStatement((bind) => selectRunSql(bind, run))
      const [row] = (await withJsonRows(tx.executor).query<SelectedRun>(text, params)).rows
      if (row === undefined) throw notFound(run)
      return row
    }
    try {
      await change.lockChildren(query, await read())
      await query(`select from hf.job where ${HAS_NAME} for no key update`, [name, id])
      const row = await read()
      // A run that was erased together with its parent has lost what the filter compares.
      if (!row.isMatch && !row.isErased)
        throw refuse(run, 'no longer matches the filter', `It is ${row.shownStatus}.`)
      const [result, action] = await change.apply(query, row, tx)
      if (action === undefined) return result
      await tx.onChange(row.key[0], 'enqueued', [])
      if (operator === undefined) return result
      const audit = auditStatement(operator, { kind: 'workflow', name, item: id, action })
      await tx.executor.query(audit.text, audit.params)
      return result
    } catch (error) {
      throw error instanceof RepairRefused
        ? refuse(run, error.message, error.fix, error.risks)
        : error
    }
  })
}

/** Locks the unfinished descendants of a run. */
export async function lockUnfinished(
  query: Query,
  { checkpoint, archive }: StoredRow,
): Promise<void> {
  await lockAllBelow(query, toOutline(checkpoint, archive))
}
