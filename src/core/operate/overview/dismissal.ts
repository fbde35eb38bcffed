/**
 * Dismisses failures that will not be repaired, so that problems, groups of errors and alerts no longer count them.
 *
 * A dismissal also begins their retention. A group is dismissed under the invariants of `group-repair.ts`.
 */
import { usageError } from '../../base/errors/error.ts'
import { auditStatement } from '../../db/audit.ts'
import type { Database } from '../../db/database.ts'
import { isHeldSql, isOwnedSql } from '../../db/bucket-fence.ts'
import type { OperationCall } from '../../operate/operation.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { DISMISS_SQL } from '../../jobs/expiry.ts'
import { CAN_DISMISS_SQL, IS_DISMISSED_SQL } from '../../jobs/failures.ts'
import { type Bind, buildStatement } from '../search/selection.ts'
import { operatorStore } from '../../jobs/store.ts'
import { selectRows } from '../search/bounded-reads.ts'
import { combine, describeGroupAction, type GroupRepair, readBatch } from './group-repair.ts'
import { type GroupChange, operatorOf, readTotal } from './repair-total.ts'

/** Whether a job or a run has ended with a failure that still counts, or with one that was dismissed. */
export interface Dismissal {
  readonly canDismiss: boolean
  readonly isDismissed: boolean
}

type WorkKey = Readonly<Record<'name' | 'tenant' | 'id', string>>
type WorkRow = WorkKey & { readonly runId: string | null }

const LINES = {
  dismissed:
    'It no longer counts as a problem. It can be retried by its ID until its retention ends.',
  unfinished: 'It has not ended. Repair it or cancel it.',
  changed: 'It has changed since the dismissal began.',
}

/**
 * Returns the state of one job or run, for its page. The name is the stored one, and the `id` of a run includes its
 * tenant.
 *
 * @throws HF_DB_* (effect none)
 */
export async function readDismissal(
  database: Database,
  { name, tenant, id }: WorkKey,
): Promise<Dismissal> {
  const isRun = name.startsWith(WORKFLOW_JOB_PREFIX)
  const [row] = await selectRows<Dismissal>(
    database,
    (bind) => `
      select ${CAN_DISMISS_SQL} is true as "canDismiss",
        (${IS_DISMISSED_SQL}) is true as "isDismissed"
      from hf.job
      where name = ${bind(name)}
        and ${isRun ? `run_id = ${bind(id)}` : `(tenant, id) = (${bind(tenant)}, ${bind(id)}::uuid)`}
        and ${isOwnedSql()}`,
  )
  return row ?? { canDismiss: false, isDismissed: false }
}

/** Dismisses one batch of a group. @throws HF_USAGE (effect none) without a reason, except in a dry run */
export async function dismissGroup(call: OperationCall): Promise<GroupRepair> {
  const isDryRun = call.parameters.flag('dryRun') === true
  if (!isDryRun) assertDismissalReason(call)
  const { members, conditions, next, revision } = await readBatch(call)
  const ended = members.filter(({ hasEnded }) => hasEnded)
  const entry = { action: describeGroupAction('dismiss', ended) }
  const change = { verb: 'dismiss', revision } as const
  const marked = isDryRun ? ended : await mark(call, change, ended, conditions.isMember, entry)
  const outcomes = members.map(({ tenant, id, runId, hasEnded }) => {
    const isRepaired = marked.some((each) => each.id === id && each.tenant === tenant)
    const refusal = hasEnded ? LINES.changed : LINES.unfinished
    return [runId ?? id, { isRepaired, lines: [isRepaired ? LINES.dismissed : refusal] }] as const
  })
  return { outcomes: combine(outcomes), next, revision, total: await readTotal(call, change, next) }
}

/** Checks that the operator has given a reason. @throws HF_USAGE (effect none) */
export function assertDismissalReason({ operator }: OperationCall): void {
  if ((operator.reason ?? '').trim() === '')
    throw usageError('dismissing a failure needs a reason, which says why it needs no repair')
}

const markSql = (bind: Bind, rows: readonly WorkKey[], condition: string): string => `
  with batch as materialized (
    -- Lock the rows in the order of the primary key, and decide again (group-is-rechecked-under-lock).
    select name as job_name, tenant as job_tenant, id as job_id, bucket as job_bucket,
      ${CAN_DISMISS_SQL} and ${condition} as is_match
    from json_array_elements(${bind(JSON.stringify(rows.map(({ name, tenant, id }) => [name, tenant, id])))}::json)
        as given(path)
      join hf.job as job on (name, tenant, id) = (path->>0, path->>1, (path->>2)::uuid)
    order by 1, 2, 3
    for no key update of job
  )
  update hf.job
  set ${DISMISS_SQL}
  from batch
  where (name, tenant, id) = (job_name, job_tenant, job_id)
    and is_match
    and ${isHeldSql('job_bucket')}
  returning name, tenant, id, run_id as "runId"`

/** Marks the rows that meet a condition, and returns them. Jobs share one audit entry, and each run has its own. */
async function mark(
  call: OperationCall,
  change: GroupChange,
  rows: readonly WorkRow[],
  conditionSql: (bind: Bind) => string,
  jobEntry: { readonly action: string },
): Promise<readonly WorkRow[]> {
  const name = rows[0]?.name
  if (name === undefined) return []
  const { text, params } = buildStatement((bind) => markSql(bind, rows, conditionSql(bind)))
  return operatorStore(call.database).transact(async ({ executor }) => {
    const { rows: marked } = await executor.query<WorkRow>(text, params)
    const runIds = marked.flatMap(({ runId }) => runId ?? [])
    const entries = runIds.map((item) =>
      auditStatement(operatorOf(call, change), {
        kind: 'workflow',
        name: name.slice(WORKFLOW_JOB_PREFIX.length),
        item,
        action: 'dismiss',
      }),
    )
    const count = marked.length - runIds.length
    if (count > 0)
      entries.push(
        auditStatement(operatorOf(call, change), { kind: 'job', name, count, ...jobEntry }),
      )
    for (const entry of entries) await executor.query(entry.text, entry.params)
    return marked
  })
}
