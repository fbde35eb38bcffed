/**
 * Finds the pivots among the descendants of a run, and cancels those descendants if they have none.
 *
 * A run records a pivot in its own row before it sends it, and that save fails if the run has been canceled meanwhile
 * (saves-notice-cancellation in `store.ts`). An ancestor that wants to compensate locks those rows, so one of the two
 * always sees the other.
 *
 * Invariants:
 *   descendants-are-canceled-together: Descendants are canceled all at once, and only if none has a pivot that may have
 *     taken effect. None of them starts a pivot afterward.
 *   children-are-locked-first: Children are locked before their parent, as they are when a child ends and wakes its
 *     parent.
 *
 * The alternative is that each pivot updates its ancestors. All payments of a batch would then wait for one row.
 */
import { assert } from '../base/errors/assert.ts'
import { CANCEL_SQL } from '../queue/transitions.ts'
import { CRASHES_PARKED } from '../queue/crashes.ts'
import type { Rows } from '../model/executor.ts'
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { CHILD_STATE_SQL, CHILD_STATES, wakeSql } from '../jobs/tables.ts'
import { WITH_HOLD_SQL } from './child-holds-sql.ts'
import type { Journal } from './journal.ts'
import type { PivotState } from './states.ts'

/** Runs one statement in the caller's transaction. */
export type Query = <Row>(text: string, params: readonly unknown[]) => Promise<Rows<Row>>

/** A step with which a descendant has started workflows. */
interface DescendantStep {
  readonly key: string
  /** The key of the step that has started that descendant. */
  readonly parentKey: string
  /** The field of that descendant's header. */
  readonly holdsChildren: boolean | null
}

/** The runs that some steps have started, directly or through other runs. */
export interface Descendants {
  /** For each level of the tree from the top, the keys of the steps that have started it, as a JSON array. */
  readonly levels: readonly string[]
  /** The steps with which they have started workflows, from the top. */
  readonly steps: readonly DescendantStep[]
  readonly unfinished: number
  readonly pivot: PivotState | undefined
  /** The time of their last payment, or `Infinity` while one is in progress (`payments.ts`). It is 0 without any. */
  readonly paidAtMs: number
}

/** The start of the `cancel_reason` of a run that was canceled through its parent. */
export const CANCELED_BY_PARENT = 'Its parent '

/** The `cancel_reason` of such a run. */
export const PARENT_REASON: string = `${CANCELED_BY_PARENT}has stopped it, or is being compensated`

/**
 * Returns the assignments that ask a run to compensate. A run that is parked because of repeated crashes gets
 * one more attempt, in which it can do so. The first reason is kept, unless it only names the parent.
 */
export function cancelSql(reason: string): string {
  return `cancel_reason = case when not starts_with(cancel_reason, '${CANCELED_BY_PARENT}')
      then cancel_reason else ${reason} end,
    crashes = least(crashes, ${CRASHES_PARKED - 1}),
    ${wakeSql('true')}`
}

/** Selects the `key` of each step with which the run in the row `job` has started workflows in its current cycle. */
export const STEP_KEYS_SQL: string = `
  select distinct entry->'children'->>'key' as key
  from (
    select json_array_elements(job.checkpoint->'entries')
    union all
    select entry from hf.workflow_step where run = job.id
  ) as journal(entry)
  where starts_with(entry->>'target', '${WORKFLOW_JOB_PREFIX}')
    and entry->'children' is not null`

/** Returns the keys of `STEP_KEYS_SQL` from a journal. */
export function stepKeysOf({ entries }: Journal): string[] {
  return entries.flatMap(({ target, children }) =>
    children && target?.startsWith(WORKFLOW_JOB_PREFIX) ? children.key : [],
  )
}

/** Matches the children of the steps whose keys are in the JSON array $1, by the index `job_child`. */
export const IS_IN_LEVEL_SQL = `parent is not null
  and parent->>'key' = any(array(select json_array_elements_text($1::text::json)))`

interface LevelSummary {
  readonly unfinished: number
  readonly isPaying: boolean
  readonly paidAtMs: number
  readonly pivots: readonly unknown[]
  readonly steps: readonly DescendantStep[]
}

/**
 * Summarizes the runs of one level whose `CHILD_STATE_SQL` is at least $2. It returns text, which no driver
 * converts.
 */
const READ_LEVEL = `
  with level as (
    select id, checkpoint, parent->>'key' as parent_key, expires_at is null as is_unfinished,
      case
        when checkpoint->'hasEarlierPivot' is not null then 'passed'
        -- The outcome of the pivot of an abandoned run will never be known.
        when is_canceled and checkpoint->'pivot' is not null then 'passed'
        else checkpoint->>'pivot'
      end as pivot
    from hf.job
    where ${IS_IN_LEVEL_SQL}
      and ${CHILD_STATE_SQL} >= $2::int
  )
  select json_build_object(
    'unfinished', (select count(*) from level where is_unfinished),
    'isPaying', exists (select from level where is_unfinished and checkpoint->'isPaying' is not null),
    'paidAtMs', (select coalesce(max((checkpoint->>'paidAtMs')::float8), 0) from level),
    'pivots', array(select distinct pivot from level),
    'steps', array(
      select json_build_object('key', step.key, 'parentKey', parent_key, 'holdsChildren', checkpoint->'holdsChildren')
      from level as job, lateral (${STEP_KEYS_SQL}) as step
    )
  )::text as summary`

const LOCK_LEVEL = `
  select count(*)::text as count
  from (
    select
    from hf.job
    where ${IS_IN_LEVEL_SQL}
      and ${CHILD_STATE_SQL} <= ${CHILD_STATES.canceling}
    order by id
    for no key update
  ) as locked`

/**
 * Cancels the unfinished runs of one level for the reason $2, and selects the names of their workflows' jobs. It puts
 * the children of the steps whose keys are in the JSON array $3 on hold.
 */
const CANCEL_LEVEL = `
  with canceled as (
    update hf.job as job
    set ${cancelSql('$2')},
      parent = case
        when parent->>'key' in (select json_array_elements_text($3::text::json)) then ${WITH_HOLD_SQL}
        else parent
      end
    where ${IS_IN_LEVEL_SQL}
      and ${CHILD_STATE_SQL} = ${CHILD_STATES.open}
    returning name
  )
  select distinct name from canceled`

/** Ends the unfinished runs and jobs of one level. */
const ABANDON_LEVEL = `
  update hf.job
  set ${CANCEL_SQL}
  where ${IS_IN_LEVEL_SQL}
    and ${CHILD_STATE_SQL} <= ${CHILD_STATES.canceling}
    and not is_canceled`

/** Selects the keys of all steps with which the runs of one level have started workflows or jobs. */
const SELECT_NEXT_LEVEL = `
  select distinct entry->'children'->>'key' as key
  from hf.job as job,
    lateral (
      -- The checkpoint of a job holds application data.
      select json_array_elements(case when run_id is not null then job.checkpoint->'entries' end)
      union all
      select entry from hf.workflow_step where run = job.id
    ) as journal(entry)
  where ${IS_IN_LEVEL_SQL}
    and entry->'children' is not null`

/** Yields the levels of runs and jobs below a run. It reads each level after the caller has handled the one above. */
async function* levelsBelow(query: Query, { entries }: Journal): AsyncGenerator<string> {
  let keys = entries.flatMap(({ children }) => children?.key ?? [])
  while (keys.length > 0) {
    const level = JSON.stringify(keys)
    yield level
    keys = (await query<{ key: string }>(SELECT_NEXT_LEVEL, [level])).rows.map(({ key }) => key)
  }
}

/** Locks the unfinished runs and jobs below a run (children-are-locked-first). */
export async function lockAllBelow(query: Query, journal: Journal): Promise<void> {
  const levels: string[] = []
  for await (const level of levelsBelow(query, journal)) levels.push(level)
  for (const level of levels.toReversed()) await query(LOCK_LEVEL, [level])
}

/** Ends the unfinished runs and jobs below a run without compensating them, and returns their number. */
export async function abandonDescendants(query: Query, journal: Journal): Promise<number> {
  let count = 0
  for await (const level of levelsBelow(query, journal))
    count += (await query(ABANDON_LEVEL, [level])).rowCount
  return count
}

/**
 * Reads the descendants of the steps with these keys. With `failed`, it follows only children that did not
 * complete.
 */
export async function readDescendants(
  query: Query,
  stepKeys: readonly string[],
  only?: 'failed',
): Promise<Descendants> {
  const levels: string[] = []
  const steps: (readonly DescendantStep[])[] = []
  const pivots: unknown[] = []
  let unfinished = 0
  let paidAtMs = 0
  for (let keys = stepKeys; keys.length > 0;) {
    const state = only === 'failed' && levels.length === 0 ? CHILD_STATES.failed : CHILD_STATES.open
    levels.push(JSON.stringify(keys))
    const [row] = (await query<{ summary: string }>(READ_LEVEL, [levels.at(-1), state])).rows
    assert(row !== undefined, 'a summary has one row')
    const level: LevelSummary = JSON.parse(row.summary)
    paidAtMs = Math.max(paidAtMs, level.isPaying ? Infinity : level.paidAtMs)
    unfinished += level.unfinished
    pivots.push(...level.pivots)
    steps.push(level.steps)
    keys = level.steps.map(({ key }) => key)
  }
  return {
    levels,
    steps: steps.flat(),
    unfinished,
    paidAtMs,
    pivot: (['passed', 'sent'] as const).find((each) => pivots.includes(each)),
  }
}

/**
 * Locks the unfinished runs among descendants that have just been read (children-are-locked-first), and returns their
 * current state. It repeats if a run has started children meanwhile. A locked run can start no more, so each round gets
 * further.
 */
export async function lockDescendants(query: Query, read: Descendants): Promise<Descendants> {
  for (let tree = read; ;) {
    let locked = 0
    for (const level of tree.levels.toReversed())
      locked += Number((await query<{ count: string }>(LOCK_LEVEL, [level])).rows[0]?.count)
    tree = await readDescendants(query, JSON.parse(tree.levels[0] ?? '[]'))
    if (tree.unfinished === locked) return tree
  }
}

/** What `cancelDescendants` has found and done. */
export interface Cancellation {
  readonly isCanceled: boolean
  readonly pivot: PivotState | undefined
  /** See late-payment-voids-the-deadline in `payments.ts`. */
  readonly hasPaidLate: boolean
  readonly names: readonly string[]
}

/** What a cancellation has to know about the run whose descendants it cancels. */
export interface CancelOptions {
  /** The field of its header. */
  readonly holdsChildren: boolean | null | undefined
  /** The deadline that it has missed. */
  readonly deadlineMs?: number | undefined
}

/**
 * Returns the keys of the steps whose children are put on hold (lone-children-are-not-held in `child-holds.ts`).
 * Version 0.4 has not stored `holdsChildren`, so only `false` spares them.
 */
function findHeldKeys({ levels, steps }: Descendants, root: CancelOptions): ReadonlySet<string> {
  const held = new Set<string>(root.holdsChildren === false ? [] : JSON.parse(levels[0] ?? '[]'))
  for (const { key, parentKey, holdsChildren } of steps)
    if (holdsChildren !== false || held.has(parentKey)) held.add(key)
  return held
}

/**
 * Cancels descendants that have just been read, unless they have a pivot (descendants-are-canceled-together), or a
 * payment that the deadline at `deadlineMs` would overtake. Also returns the names of the jobs that have new work.
 */
export async function cancelDescendants(
  query: Query,
  read: Descendants,
  options: CancelOptions,
): Promise<Cancellation> {
  const { deadlineMs } = options
  const tree = read.pivot === undefined ? await lockDescendants(query, read) : read
  const { pivot, levels, paidAtMs } = tree
  const isLate = deadlineMs !== undefined && paidAtMs >= deadlineMs
  const isCanceled = pivot === undefined && !isLate
  const names: string[] = []
  const held = findHeldKeys(tree, options)
  for (const level of isCanceled ? levels : []) {
    const keys: string[] = JSON.parse(level)
    const params = [level, PARENT_REASON, JSON.stringify(keys.filter((key) => held.has(key)))]
    const { rows } = await query<{ name: string }>(CANCEL_LEVEL, params)
    names.push(...rows.map(({ name }) => name))
  }
  return { isCanceled, pivot, hasPaidLate: isLate && paidAtMs < Infinity, names }
}
