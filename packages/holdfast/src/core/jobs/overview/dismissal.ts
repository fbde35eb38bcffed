/**
 * Dismisses failures that will not be repaired, so that problems, groups of errors and alerts no longer count them.
 *
 * It only sets the mark of `IS_DISMISSED_SQL`. A group is dismissed under the invariants of `group-repair.ts`.
 */
import { usageError } from '../../base/errors/error.ts'
import { auditStatement } from '../../db/audit.ts'
import type { Database } from '../../db/database.ts'
import { isHeldSql, isOwnedSql } from '../../db/bucket-fence.ts'
import { uuid } from '../../base/world/random.ts'
import { onEachDatabase, type OperationCall } from '../../operate/operation.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { IN_ERROR_INDEX, IS_DISMISSED_SQL, IS_UNRESOLVED_SQL } from '../failures.ts'
import { isJobId } from '../filter.ts'
import { type Bind, buildStatement } from '../selection.ts'
import { operatorStore } from '../store.ts'
import { selectRows } from './bounded-reads.ts'
import { combine, describeGroupAction, type GroupRepair, readBatch } from './group-repair.ts'

/** Whether a job or a run has ended with a failure that still counts, or with one that was dismissed. */
export interface Dismissal {
  readonly canDismiss: boolean
  readonly isDismissed: boolean
}

type WorkKey = Readonly<Record<'name' | 'tenant' | 'id', string>>
type WorkRow = WorkKey & { readonly runId: string | null }

const CAN_DISMISS = `(expires_at is not null and ${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL})`

const LINES = {
  dismissed: 'It no longer counts as a problem. It keeps its error, and can still be retried.',
  unfinished: 'It has not ended. Repair it or cancel it.',
  changed: 'It has changed since the dismissal began.',
}

/** Finds a row by its stored name. The `id` of a run is the one that includes its tenant. */
function findRows(
  database: Database,
  { name, tenant, id }: WorkKey,
): Promise<(WorkRow & Dismissal)[]> {
  const isRun = name.startsWith(WORKFLOW_JOB_PREFIX)
  if (!isRun && !isJobId(id)) throw usageError('the ID of a job must be a UUID')
  return selectRows(
    database,
    (bind) => `
      select name, tenant, id, run_id as "runId",
        ${CAN_DISMISS} is true as "canDismiss",
        (${IS_DISMISSED_SQL}) is true as "isDismissed"
      from hf.job
      where name = ${bind(name)}
        and ${isRun ? `run_id = ${bind(id)}` : `(tenant, id) = (${bind(tenant)}, ${bind(id)}::uuid)`}
        and ${isOwnedSql()}`,
  )
}

/** Returns the state of one job or run, for its page. @throws HF_DB_* (effect none) */
export async function readDismissal(database: Database, work: WorkKey): Promise<Dismissal> {
  const [row] = await findRows(database, work)
  return { canDismiss: row?.canDismiss ?? false, isDismissed: row?.isDismissed ?? false }
}

/** Dismisses one job or run. @throws HF_USAGE (effect none) without a reason, or if it has no failure that counts */
export async function dismissOne(call: OperationCall): Promise<{ readonly count: number }> {
  assertReason(call)
  const { parameters } = call
  const [given, id] = [parameters.text('queue'), parameters.text('id')]
  // The page of a run has the current name of a workflow that was renamed.
  const workflow = call.work.workflows.find((each) => WORKFLOW_JOB_PREFIX + each.name === given)
  const name = workflow === undefined ? given : WORKFLOW_JOB_PREFIX + workflow.storedName
  const work = { name, id, tenant: parameters.optionalText('tenant') ?? '' }
  const marked = await onEachDatabase(call, async (database) =>
    mark(call, database, await findRows(database, work), () => 'true', {
      action: 'dismiss',
      item: id,
    }),
  )
  const count = marked.flat().length
  if (count === 0)
    throw usageError(
      'there is no failure to dismiss. The work was not found, has not ended with a failure, or is already dismissed',
    )
  return { count }
}

/** Dismisses one batch of a group. @throws HF_USAGE (effect none) without a reason, except in a dry run */
export async function dismissGroup(call: OperationCall): Promise<GroupRepair> {
  const isDryRun = call.parameters.flag('dryRun') === true
  if (!isDryRun) assertReason(call)
  const { members, conditions, next, revision } = await readBatch(call)
  const ended = members.filter(({ hasEnded }) => hasEnded)
  const entry = { action: describeGroupAction('dismiss', ended) }
  const marked = isDryRun
    ? ended
    : await mark(call, call.database, ended, conditions.isMember, entry)
  const outcomes = members.map(({ tenant, id, runId, hasEnded }) => {
    const isRepaired = marked.some((each) => each.id === id && each.tenant === tenant)
    const refusal = hasEnded ? LINES.changed : LINES.unfinished
    return [runId ?? id, { isRepaired, lines: [isRepaired ? LINES.dismissed : refusal] }] as const
  })
  return { outcomes: combine(outcomes), next, revision }
}

function assertReason({ operator }: OperationCall): void {
  if ((operator.reason ?? '').trim() === '')
    throw usageError('dismissing a failure needs a reason, which says why it needs no repair')
}

const markSql = (bind: Bind, rows: readonly WorkKey[], condition: string): string => `
  with batch as materialized (
    -- Lock the rows in the order of the primary key, and decide again (group-is-rechecked-under-lock).
    select name as job_name, tenant as job_tenant, id as job_id, bucket as job_bucket,
      ${CAN_DISMISS} and ${condition} as is_match
    from json_array_elements(${bind(JSON.stringify(rows.map(({ name, tenant, id }) => [name, tenant, id])))}::json)
        as given(path)
      join hf.job as job on (name, tenant, id) = (path->>0, path->>1, (path->>2)::uuid)
    order by 1, 2, 3
    for no key update of job
  )
  update hf.job
  set dismissed_until = expires_at
  from batch
  where (name, tenant, id) = (job_name, job_tenant, job_id)
    and is_match
    and ${isHeldSql('job_bucket')}
  returning name, tenant, id, run_id as "runId"`

/** Marks the rows that meet a condition, and returns them. Jobs share one audit entry, and each run has its own. */
async function mark(
  { operator, world }: OperationCall,
  database: Database,
  rows: readonly WorkRow[],
  conditionSql: (bind: Bind) => string,
  jobEntry: { readonly action: string; readonly item?: string },
): Promise<readonly WorkRow[]> {
  const name = rows[0]?.name
  if (name === undefined) return []
  const { text, params } = buildStatement((bind) => markSql(bind, rows, conditionSql(bind)))
  return operatorStore(database).transact(async ({ executor }) => {
    const { rows: marked } = await executor.query<WorkRow>(text, params)
    const runIds = marked.flatMap(({ runId }) => runId ?? [])
    const entries = runIds.map((item) =>
      auditStatement(
        { ...operator, entryId: uuid(world.random, world.clock.wallMs()) },
        { kind: 'workflow', name: name.slice(WORKFLOW_JOB_PREFIX.length), item, action: 'dismiss' },
      ),
    )
    const count = marked.length - runIds.length
    if (count > 0) entries.push(auditStatement(operator, { kind: 'job', name, count, ...jobEntry }))
    for (const entry of entries) await executor.query(entry.text, entry.params)
    return marked
  })
}
