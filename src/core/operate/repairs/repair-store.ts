/**
 * Reads the tree that `repair.ts` decides on, and saves the decision.
 *
 * Invariants:
 *   repairs-lock-the-whole-tree: A repair is decided and saved while the rows of the run and of its ended descendants
 *     are locked.
 *   parents-apply-descendant-repairs: The repair of a descendant is only stored in its row. Its parent applies it on
 *     reaching the child's step (`repaired-children.ts`), so a child never acts before the steps that precede it have
 *     run again.
 *   child-repair-needs-waiting-ancestors: A child that has ended is repaired by itself only while every ancestor waits
 *     for it and is not canceled.
 */
import { restartRetentionSql } from '../../jobs/unknown-outcome.ts'
import { epochMs } from '../../db/sql-times.ts'
import { IS_STILL_RUNNING_SQL, RETRY_SQL } from '../../queue/transitions.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../../jobs/tables.ts'
import { JOB_RISKS_SQL } from '../jobs/risks.ts'
import type { JobParent } from '../../jobs/enqueue.ts'
import { REVISION_SQL } from '../jobs/revisions.ts'
import { RETRIED_CONTEXT_SQL } from '../../jobs/columns.ts'
import { PHASE_SQL } from '../../workflows/status.ts'
import { RepairRefused } from './repair-request.ts'
import type { EndedJob, RunTree } from './repair-tree.ts'
import { hasRunEnded, type RunRepair } from './repair.ts'
import {
  selectArchive,
  toJournal,
  toOutline,
  writeCheckpoint,
} from '../../workflows/stored-journal.ts'
import { IS_IN_LEVEL_SQL, type Query } from '../../workflows/tree.ts'
import { quoteStoredId, toIdArguments } from '../../runtime/tenant-id.ts'
import { revive } from '../../workflows/revival.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import { placeOfKey } from '../../encryption/values.ts'

/** The end of the refusal for a run that a worker holds. It is usually over within a moment. */
export const IN_FLIGHT = 'has an attempt in flight'

/** Says why a run that a worker holds cannot be repaired, and what to do. */
export function explainHeld({ isStillRunning }: StoredRow): { problem: string; fix: string } {
  if (isStillRunning)
    return {
      problem: 'has a step whose function has ignored `signal` and is still running',
      fix:
        'Restart the worker that `holdfast workflows show` names, and the run continues. ' +
        'To give the run up instead, use `holdfast workflows abandon NAME ID --reason TEXT`.',
    }
  return {
    problem: IN_FLIGHT,
    fix: 'Try again. If it keeps running, pause the workflow with `holdfast overrides set`.',
  }
}

/** The most descendants that one repair holds in memory. */
const DESCENDANTS_MAX = 200_000
const PAGE_ROWS = 1_000

/** A run or a job as `ROW_COLUMNS` selects it. */
export interface StoredRow extends Omit<RunTree, 'journal' | 'children'>, EndedJob {
  readonly isHeld: boolean
  /** True if it is held for a function that is overdue or abandoned. */
  readonly isStillRunning: boolean
  readonly parent: JobParent | null
  /** Null for a job. */
  readonly checkpoint: string | null
  readonly archive: string | null
  readonly nowMs: number
}

/** The columns of a `StoredRow`, for the row `job`. */
export const ROW_COLUMNS: string = `json_build_array(name, tenant, id) as key,
  case when run_id is null then name else substr(name, ${WORKFLOW_JOB_PREFIX.length + 1}) end as name,
  coalesce(run_id, id::text) as id,
  ${PHASE_SQL} as status,
  ${REVISION_SQL} as revision,
  status = 'running' as "isHeld",
  ${IS_STILL_RUNNING_SQL} as "isStillRunning",
  is_canceled as "isCanceled",
  started_at is not null as "hasStarted",
  cancel_reason as "cancelReason",
  wakes > 0 and exists (select from hf.workflow_event where run = job.id) as "hasEvents",
  case when run_id is null then ${JOB_RISKS_SQL} end as risks,
  parent,
  case when run_id is not null then checkpoint::text end as checkpoint,
  ${selectArchive('job.id')} as archive,
  ${epochMs('clock_timestamp()')} as "nowMs"`

const HAS_KEY = '(name, tenant, id) = ($1, $2, $3::uuid)'

/** Matches the children that have ended without completing. $1 is a JSON array with the keys of their steps. */
const HAS_FAILED = `${IS_IN_LEVEL_SQL} and ${CHILD_STATE_SQL} = ${CHILD_STATES.failed}`

/** Selects up to $2 of the children of `HAS_FAILED`. */
const SELECT_FAILED = `
  select ${ROW_COLUMNS}
  from hf.job as job
  where ${HAS_FAILED}
  order by job.id
  limit $2`

const LOCK_FAILED = `
  select
  from hf.job
  where ${HAS_FAILED}
  order by id
  for no key update`

/** Counts the children of each step whose key is in the JSON array $1. */
const COUNT_CHILDREN = `
  select parent->>'key' as key, count(*)::int
  from hf.job
  where ${IS_IN_LEVEL_SQL}
  group by 1`

/** Withdraws the repairs of the children of `HAS_FAILED` that their parents have not applied. */
const WITHDRAW_REPAIRS = `
  update hf.job
  set context = context - 'repair'
  where ${HAS_FAILED}
    and context->'repair' is not null`

/**
 * Stores a repair in each row (parents-apply-descendant-repairs). $1 is a JSON array with the `key` of each, and the
 * `checkpoint` of a run.
 */
const STORE_REPAIRS = `
  update hf.job as job
  set context = context || jsonb_build_object(
    'repair', jsonb_build_object('checkpoint', given.checkpoint, 'wakes', job.wakes)),
    ${restartRetentionSql(true)}
  from json_to_recordset($1::text::json) as given(key json, checkpoint text)
  where (name, tenant, id) = (given.key->>0, given.key->>1, (given.key->>2)::uuid)`

/** Makes an unfinished run due now, with the checkpoint $4. It may no longer need the quota that it waits for. */
const CONTINUE = `
  update hf.job
  set checkpoint = $4::text::json, error = null, context = ${RETRIED_CONTEXT_SQL}, ${RETRY_SQL}
  where ${HAS_KEY}`

/**
 * Reads the descendants that a repair of a run may reach. `levels` has the keys of their steps, from the top.
 *
 * @throws RepairRefused if there are too many.
 */
export async function readTree(
  query: Query,
  row: StoredRow,
  {
    repeat = [],
    locks,
    keyring,
  }: {
    readonly repeat?: readonly string[]
    readonly locks: boolean
    readonly keyring?: Keyring | undefined
  },
): Promise<{ readonly tree: RunTree; readonly levels: readonly string[] }> {
  const children = new Map<string, { others: number; runs: RunTree[]; jobs: EndedJob[] }>()
  const toTree = ({ checkpoint, archive, ...run }: StoredRow): RunTree => ({
    ...run,
    // Without the locks, nothing is stored, so no key is needed.
    journal: locks
      ? toJournal(checkpoint, archive, placeOfKey(keyring, run.key))
      : toOutline(checkpoint, archive),
    children,
  })
  const tree = toTree(row)
  const levels: string[] = []
  let room = DESCENDANTS_MAX
  let keys = stepKeysToRead(tree, repeat)
  while (keys.length > 0) {
    const level = JSON.stringify(keys)
    levels.push(level)
    if (locks) await query(LOCK_FAILED, [level])
    const { rows } = await query<StoredRow>(SELECT_FAILED, [level, room + 1])
    if ((room -= rows.length) < 0)
      throw new RepairRefused(
        `has over ${DESCENDANTS_MAX} failed descendants`,
        'Start a new run for their items.',
      )
    const byStep = Map.groupBy(rows, ({ parent }) => parent?.key)
    keys = []
    for (const { key, count } of (
      await query<{ key: string; count: number }>(COUNT_CHILDREN, [level])
    ).rows) {
      const ended = byStep.get(key) ?? []
      const runs = ended.filter(({ checkpoint }) => checkpoint !== null).map(toTree)
      children.set(key, { others: count - ended.length, runs, jobs: runs.length > 0 ? [] : ended })
      for (const run of runs) keys.push(...stepKeysToRead(run, []))
    }
  }
  return { tree, levels }
}

function stepKeysToRead({ journal, status }: RunTree, repeat: readonly string[]): string[] {
  const hasFailed = status === 'failed' || status === 'compensated'
  return journal.entries.flatMap(({ name, step, children }) =>
    children && (hasFailed || step.setback || step.state === 'failed' || repeat.includes(name))
      ? children.key
      : [],
  )
}

/** Locks the `levels` of `readTree`, children before their parents (children-are-locked-first in `tree.ts`). */
export async function lockLevels(query: Query, levels: readonly string[]): Promise<void> {
  for (const level of levels.toReversed()) await query(LOCK_FAILED, [level])
}

/**
 * Locks the ancestors of an ended run, and checks that they wait for it (child-repair-needs-waiting-ancestors). No
 * worker may hold the parent, because it could have read the failure already. The lock then keeps workers from claiming
 * it until the repair has committed.
 *
 * @throws RepairRefused
 */
export async function assertAwaited(query: Query, run: StoredRow): Promise<void> {
  for (let link = run.parent; link !== null;) {
    const { name, tenant, id, key } = link
    await query(`select from hf.job where ${HAS_KEY} for no key update`, [name, tenant, id])
    const [row]: StoredRow[] = (
      await query<StoredRow>(`select ${ROW_COLUMNS} from hf.job where ${HAS_KEY}`, [
        name,
        tenant,
        id,
      ])
    ).rows
    const entry =
      row &&
      toOutline(row.checkpoint, row.archive).entries.find(({ children }) => children?.key === key)
    const subject =
      `belongs to the run of '${name.slice(WORKFLOW_JOB_PREFIX.length)}' ` +
      `with the ID ${quoteStoredId(link.runId)}`
    if (row === undefined || entry === undefined)
      throw new RepairRefused(
        `${subject}, which has begun another cycle or is no longer retained`,
        'If its work is still needed, start a run with another ID.',
      )
    const isWaiting =
      row.status === 'running' &&
      row.cancelReason === null &&
      entry.undo === undefined &&
      entry.delivery.state !== 'dropped' &&
      ['ready', 'waiting', 'retrying'].includes(entry.step.state) &&
      entry.generation === (entry.children?.generation ?? 0)
    const isHandled =
      row.status === 'completed' || (entry.step.state === 'succeeded' && entry.undo === undefined)
    const repeat = isHandled ? ` --repeat ${entry.name}` : ''
    if (!isWaiting)
      throw new RepairRefused(
        `${subject}, which does not wait for it now`,
        `Repair it through that run: \`holdfast workflows retry ${row.name} ${toIdArguments(row.id)}${repeat}\`.`,
      )
    if (row.isHeld && link === run.parent) {
      const { problem, fix } = explainHeld(row)
      throw new RepairRefused(`${subject}, which ${problem}`, fix)
    }
    link = row.parent
  }
}

/** Applies the repair of a run, and stores those of its descendants (parents-apply-descendant-repairs). */
export async function saveRepairs(
  query: Query,
  repairs: readonly [RunRepair, ...RunRepair[]],
  nowMs: number,
): Promise<void> {
  const [{ run, journal }, ...below] = repairs
  const stepKeys = repairs.flatMap((each) => each.stepKeys)
  if (stepKeys.length > 0) await query(WITHDRAW_REPAIRS, [JSON.stringify(stepKeys)])
  const rows = [
    ...below.map((each) => ({ key: each.run.key, checkpoint: writeCheckpoint(each.journal) })),
    ...repairs.flatMap(({ jobs }) => jobs.map(({ key }) => ({ key }))),
  ]
  for (let start = 0; start < rows.length; start += PAGE_ROWS)
    await query(STORE_REPAIRS, [JSON.stringify(rows.slice(start, start + PAGE_ROWS))])
  if (hasRunEnded(run)) await revive(query, [{ key: run.key, journal, nowMs }])
  else await query(CONTINUE, [...run.key, writeCheckpoint(journal)])
}
