/**
 * A step that starts workflows or jobs, and waits for them. It is a series of transactions, each of which looks at the
 * children, starts or cancels some, and saves the journal. Its entry does not grow with the number of items.
 *
 * Invariants:
 *   child-exists-with-its-record: A child exists if and only if its step has recorded it.
 *   no-child-end-is-missed: A step that waits has marked one unfinished child, whose end wakes the parent. The step
 *     then looks at its children again. So no end is missed, although most children never touch their parent's row.
 *   children-stop-before-compensation: A step is compensated only after all of its children have stopped.
 *   descendant-pivot-protects-the-step: A step whose descendants have a pivot is neither stopped nor compensated. If it
 *     cannot succeed, it lets all children end and then waits for an operator, because a `catch` could not know what
 *     has taken effect.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import type { Database, Transaction } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { unqualifyId } from '../runtime/tenant-id.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { CANCEL_SQL, IS_OUTCOME_UNKNOWN_SQL, setStatusSql } from '../queue/transitions.ts'
import { describeIssues } from '../model/schema.ts'
import { capture, captureForKey, writeStored } from '../model/serialization/serialize.ts'
import { toSchemaInput } from '../model/serialization/validate.ts'
import { stringifyBounded, TooLargeError, VALUE_BYTES_MAX } from '../model/serialization/size.ts'
import { withoutMarks } from '../model/serialization/stored-json.ts'
import { addReceipts, RECEIPTS_MAX } from '../jobs/receipts.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../jobs/tables.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import { enqueueJobs, type JobAccess, type JobParent, toRow as toJobRow } from '../jobs/enqueue.ts'
import { ENDED_AT_SQL } from '../jobs/columns.ts'
import {
  AWAITS_REPETITION_SQL,
  HAS_UNKNOWN_OUTCOME_SQL,
  mayTakeEffectSql,
  PARK_UNWANTED_SQL,
} from '../jobs/unknown-outcome.ts'
import { atMs } from '../db/sql-times.ts'
import { AWAITS_PARENT_SQL, IS_ON_HOLD_SQL, LIFT_HOLDS } from './child-holds-sql.ts'
import { insertRuns, toRunRow } from './insert-runs.ts'
import { PHASE_SQL } from './status.ts'
import type { Journal } from './journal.ts'
import type { JournalSize } from './journal-size.ts'
import type { Action, StepOutcome } from './outcomes.ts'
import { type InputOf, PAGE_BYTES, reviveChildren } from './repaired-children.ts'
import type { ChildRequest } from './requests.ts'
import type { WorkflowEngine } from './engine.ts'
import { type Children, type PivotState, taskOf } from './states.ts'
import {
  cancelDescendants,
  type Cancellation,
  type CancelOptions,
  PARENT_REASON,
  type Query,
  readDescendants,
} from './tree.ts'
import { describeProblem, encodeResult, workflowValues } from './values.ts'
import { decrypt, encrypt, type Place, placeOf } from '../encryption/values.ts'

/** The context of one transaction in which a step looks at its children. */
export interface ChildLook extends Action<ChildRequest> {
  readonly runtime: Runtime
  readonly engine: WorkflowEngine
  readonly tx: Transaction
  /** The transaction as the application uses it. */
  readonly executor: unknown
  readonly parent: Omit<JobParent, 'mayUndo' | 'wakes'>
  readonly hasPassedPivot: boolean
  /** The parent's `wakes` before the transaction. */
  readonly wakes: number
  readonly journalSize: JournalSize
  /** Receives the error of an item that cannot be started. */
  onInvalid(error: unknown): void
}

const PAGE_ITEMS = 500

const { open, canceling, completed, failed } = CHILD_STATES
const { invalidValue } = workflowValues

/**
 * Selects the step's children whose `CHILD_STATE_SQL` passes the comparison `states`, newest first within a state.
 * Unless a statement of this file says otherwise, $1 is the step's key.
 */
const childrenSql = (columns: string, states: string, limit: string, key = '$1'): string => `
  select ${columns}
  from hf.job
  where parent->>'key' = ${key}
    and parent is not null
    and ${CHILD_STATE_SQL} ${states}
  order by ${CHILD_STATE_SQL} desc, enqueued_at desc
  limit ${limit}`

/** Updates a page of the step's children in some states. */
const changeSql = (assignments: string, states: string, limit = PAGE_ITEMS): string => `
  update hf.job as job
  set ${assignments}
  where (name, tenant, id) in (${childrenSql('name, tenant, id', states, `${limit} for no key update`)})`

const MARK = `parent = parent || '{"wakes": "always"}'`

const IS_AT_WORK = `<= ${canceling} and not (run_id is null and ${IS_OUTCOME_UNKNOWN_SQL})`

/** Marks the newest child in some states, and returns whether it is on hold. */
const awaitSql = (states: string): string => `${changeSql(MARK, states, 1)}
  returning ${IS_ON_HOLD_SQL} as "isOnHold"`

/**
 * Marks one unfinished child, so that its end wakes the parent (no-child-end-is-missed). It changes no row if all have
 * ended.
 */
const AWAIT_LAST = awaitSql(`<= ${canceling}`)

/** Like `AWAIT_LAST`, but passes over the jobs that wait for an operator. */
const AWAIT_STOPPED = awaitSql(IS_AT_WORK)

/** Like `AWAIT_LAST`, but passes over the runs that wait for their parent, which they wake when they stop. */
const AWAIT_HELD = awaitSql(`<= ${canceling} and not ${AWAITS_PARENT_SQL}`)

const FIND_UNFINISHED = childrenSql('1 as found', `<= ${canceling}`, '1')

/** Parks the jobs that would repeat an unanswered attempt (unknown-jobs-are-parked-not-canceled), for the reason $2. */
const PARK_JOBS = changeSql(
  `${PARK_UNWANTED_SQL}, cancel_reason = $2`,
  `= ${open} and ${AWAITS_REPETITION_SQL}`,
)

/** Selects a row if, after the time $2, an operator has recorded the success of a job that the step is stopping. */
const FIND_ASSUMED = childrenSql(
  '1 as found',
  `= ${completed}
    and cancel_reason is not null
    and error_code = 'HF_OUTCOME_UNKNOWN'
    and ${ENDED_AT_SQL} > ${atMs('$2::float8')}`,
  '1',
)

/** When a run that is or was on hold has stopped. None of its outcomes becomes unknown after that. */
const STOPPED_AT_SQL = atMs(
  `case when run_id is not null then checkpoint->>'stoppedAtMs' end::float8`,
)

/** Selects the fields of `Children` about unknown outcomes. Children that had stopped by the time $2 are settled. */
const FIND_UNKNOWN = `
  select coalesce(bool_or(is_unknown), false) as "hasUnknown", coalesce(bool_or(is_unsettled), false) as "hasUnsettled"
  from (
    select
      case
        when run_id is null then ${HAS_UNKNOWN_OUTCOME_SQL}
        else coalesce(checkpoint->'failure'->'isOutcomeUnknown', checkpoint->'hasUnsettled') is not null
      end as is_unknown,
      case when run_id is null then ${HAS_UNKNOWN_OUTCOME_SQL} else checkpoint->'hasUnsettled' is not null end
        as is_unsettled
    from (${childrenSql('*', `in (${canceling}, ${failed})`, 'all')}) as child
    where coalesce(${STOPPED_AT_SQL}, ${ENDED_AT_SQL}, setback_at) > ${atMs('$2::float8')}
  ) as stopped`

/** Notes the cancellation in the unfinished jobs, with the reason $2. None of them starts again. */
const NOTE_CANCELLATION = changeSql('cancel_reason = $2', `= ${open}`)

/**
 * Also stops them, unless they may take effect in their only attempt, which $3 says that they have. The step waits for
 * such a job, and an operator settles it if its outcome is unknown (unknown-outcome-holds-compensation in
 * `unsettled-steps.ts`).
 */
const CANCEL_JOBS = changeSql(
  `${CANCEL_SQL}, cancel_reason = $2`,
  `= ${open} and not ${mayTakeEffectSql('$3')}`,
)

/**
 * Puts completed runs back on the queue, canceled for the reason $2. None of them has a pivot
 * (descendant-pivot-protects-the-step), so the next attempt of each replays the function and compensates every step.
 */
const UNDO_RUNS = changeSql(
  `${setStatusSql(`'ready'`)}, cancel_reason = $2, wakes = wakes + 1, result = null`,
  `= ${completed}`,
)

/**
 * Selects the newest failed child, and counts the failed children up to $2. It reads the checkpoint only of a run.
 * That of a job holds application data, on which JSON operators can fail (stored-json-gets-no-operators in
 * `stored-json.ts`).
 */
const FIND_FAILED = `
  select count(*) over ()::int, coalesce(run_id, id::text) as id, error,
    case
      when is_canceled then 'canceled'
      when run_id is null then case error_code when 'HF_FAIL_REQUESTED' then error else error_code end
      else coalesce(checkpoint->'failure'->>'code', nullif(checkpoint->'failure'->>'reason', 'failed'))
    end as code,
    ${PHASE_SQL} as status
  from (${childrenSql('*', `= ${failed}`, '$2')}) as child
  limit 1`

/** Selects a row if a child workflow has undone something. Version 0.2 has not recorded that, so its runs count. */
const FIND_UNDONE = `
  select
  from (${childrenSql('status, checkpoint', `= ${failed}`, 'all')}) as child
  where status = 'completed'
    and checkpoint->>'hasUndone' is distinct from 'false'
  limit 1`

/** Selects whether a completed child workflow may have something to undo, and whether one has an unsettled step. */
const READ_COMPLETED = `
  select coalesce(bool_or(checkpoint->>'hasNothingToUndo' is distinct from 'true'), false) as "isUndoable",
    coalesce(bool_or(checkpoint->>'hasUnsettled' = 'true'), false) as "isUnsettled"
  from (${childrenSql('checkpoint', `= ${completed}`, 'all')}) as child`

const IS_AWAITED = `parent->>'wakes' = 'always' and not ${AWAITS_PARENT_SQL}`

/**
 * Selects those of the step keys in $1 that have no failed child, and whose marked child has neither ended nor stopped
 * (no-child-end-is-missed).
 */
const FIND_QUIET = `
  select step_key as key
  from unnest($1::text[]) as step_key
  where (${childrenSql(IS_AWAITED, IS_AT_WORK, '1', 'step_key')})
    and (${childrenSql('true', `= ${failed}`, '1', 'step_key')}) is null`

const READ_RESULT = childrenSql('name, tenant, id, result::text', `= ${completed}`, '1')

/**
 * Selects the newest receipts of the children. It reads one more than the parent's row keeps, and `addReceipts`
 * turns that one into the placeholder for the rest.
 */
const READ_RECEIPTS = `
  select distinct unnest(receipts) collate "C" as receipt
  from hf.job
  where parent->>'key' = $1
    and parent is not null
  order by 1 desc
  limit ${RECEIPTS_MAX + 1}`

/**
 * Returns the keys of the waiting steps that need not look at their children. Without this, the end of each child
 * would cost a transaction for every other open step.
 */
export async function findQuietSteps(
  database: Database,
  { active }: Journal,
): Promise<ReadonlySet<string>> {
  const keys = active.flatMap(
    (each) => (taskOf(each).state === 'waiting' && each.children?.key) || [],
  )
  if (keys.length < 2) return new Set()
  const { rows } = await queryByIndex<{ key: string }>(database, {
    text: FIND_QUIET,
    params: [keys],
  })
  return new Set(rows.map(({ key }) => key))
}

/** Cancels the descendants of the steps with these keys, if that is still possible. */
export async function stopDescendants(
  { tx, engine }: Pick<ChildLook, 'tx' | 'engine'>,
  keys: readonly string[],
  options: CancelOptions,
): Promise<Cancellation> {
  const read = await readDescendants(queryIn(tx), keys)
  const cancellation = await cancelDescendants(queryIn(tx), read, options)
  for (const name of cancellation.names) tx.afterCommit(() => engine.jobs.announceToRunning(name))
  return cancellation
}

/** Looks at the step's children, and starts, cancels or compensates the next ones. */
export async function lookAtChildren(look: ChildLook): Promise<StepOutcome> {
  const outcome = await advance(look)
  if (outcome.kind !== 'waiting' && look.runtime.work.receipts !== undefined) {
    const { rows } = await query<{ receipt: string }>(look, READ_RECEIPTS)
    const receipts = rows.map(({ receipt }) => receipt)
    if (receipts.length > 0) look.tx.beforeCommit(addReceipts(look.parent, receipts))
  }
  return outcome
}

async function advance(look: ChildLook): Promise<StepOutcome> {
  const { request, entry, runtime, engine, tx } = look
  const access = engine.jobs.open(runtime, tx, request.job)
  const mayUndo = request.workflow !== undefined && request.mayStand !== true
  const children = {
    ...(entry.children ?? {
      key: look.parent.key,
      started: 0,
      invalid: 0,
      isExhausted: false,
      mayUndo,
      // It is derived, so that the children get the same keys again after a restore.
      salt: runtime.keyring?.hashes(look.parent.key)[0]?.toString('base64url'),
    }),
    generation: entry.generation || undefined,
  }
  if (look.isCompensation) return undo(look, access, children)
  // A repair keeps the record of the children.
  children.hold = undefined
  // A new generation means that an operator has repaired the step.
  if (entry.children !== undefined && children.generation !== entry.children.generation) {
    children.hasNothingToUndo = undefined
    const hasMore = await reviveChildren(
      queryIn(tx),
      children.key,
      await matchItems(look, access, children),
      runtime.keyring,
    )
    await access.onChange('enqueued', [])
    if (hasMore)
      return { kind: 'waiting', children: { ...children, generation: entry.children?.generation } }
  }
  return proceed(look, children.isExhausted ? children : await startMore(look, access, children))
}

function query<Row>({ tx, parent }: ChildLook, text: string, ...params: unknown[]) {
  return queryIn(tx)<Row>(text, [parent.key, ...params])
}

/** Runs statements in a transaction, with plans that use indexes. */
export function queryIn(tx: Transaction): Query {
  return (text, params) =>
    queryByIndex({ queryAll: (all) => tx.frameworkQueryAll(all) }, { text, params })
}

async function findPivot(
  { request, tx, parent }: ChildLook,
  only?: 'failed',
): Promise<PivotState | undefined> {
  if (request.workflow === undefined) return undefined
  return (await readDescendants(queryIn(tx), [parent.key], only)).pivot
}

type Outcomes = Pick<Children, 'hasUnknown' | 'hasUnsettled'>

const NO_UNKNOWN: Outcomes = { hasUnknown: undefined, hasUnsettled: undefined }

async function findUnknown(look: ChildLook, { settledAtMs = 0 }: Children): Promise<Outcomes> {
  const [found] = (await query<Outcomes>(look, FIND_UNKNOWN, settledAtMs)).rows
  return {
    hasUnknown: found?.hasUnknown || undefined,
    hasUnsettled: found?.hasUnsettled || undefined,
  }
}

interface CompletedChildren {
  readonly isUndoable: boolean
  readonly isUnsettled: boolean
}

/** Describes the completed children, or returns `undefined` if they are not compensated with their step. */
async function readCompleted(
  look: ChildLook,
  { mayUndo }: Children,
): Promise<CompletedChildren | undefined> {
  return mayUndo ? (await query<CompletedChildren>(look, READ_COMPLETED)).rows[0] : undefined
}

interface FailedChild {
  readonly count: number
  readonly id: string
  readonly status: string
  readonly error: string | null
  readonly code: string | null
}

async function proceed(look: ChildLook, known: Children): Promise<StepOutcome> {
  const { kind, maxFailures } = look.request
  const { started, invalid, isExhausted } = known
  const isDone = isExhausted && (await query(look, AWAIT_LAST)).rowCount === 0
  const waiting = {
    kind: 'waiting',
    children: known,
    seenWakes: isExhausted ? look.wakes : undefined,
  } as const
  if (!isDone && (maxFailures === Infinity || known.pivot === 'passed')) return waiting
  const [last] = (await query<FailedChild>(look, FIND_FAILED, Math.min(started, maxFailures + 1)))
    .rows
  const count = invalid + (last?.count ?? 0)
  if (!isDone && count <= maxFailures) return waiting
  const outcomes = last === undefined ? NO_UNKNOWN : await findUnknown(look, known)
  const found = { ...known, ...outcomes, pivot: await findPivot(look) }
  if (!isDone && found.pivot !== undefined) return { ...waiting, children: found }
  // The children that are still at work may take effect.
  const children = isDone ? found : { ...found, hasUnknown: true }
  const fail = (advice: string): StepOutcome => {
    const message = describeFailure(look, children, last) + advice
    return { kind: 'child-failed', children, message, code: last?.code ?? undefined }
  }
  if (children.pivot !== undefined && count > 0 && (await findPivot(look, 'failed')) !== undefined)
    return fail(
      '. The pivot of a child that did not complete may have taken effect. ' +
        'Settle it by hand, and record the result of this step with `--assume succeeded --result JSON --reason TEXT`',
    )
  if (count > maxFailures)
    return fail(
      children.pivot === undefined
        ? ''
        : '. Other children have passed their pivots, so nothing can be undone. ' +
            'Run the failed ones again with `holdfast workflows retry`, or go on without them with ' +
            '`--assume succeeded --result JSON --reason TEXT`. To accept failures in later runs, set `maxFailures`',
    )
  const output =
    kind === 'child'
      ? await readResult(look)
      : encodeResult({ completed: started + invalid - count, failed: count }, 'the counts')
  look.journalSize.add(output)
  const done = await readCompleted(look, children)
  const hasNothingToUndo = done?.isUndoable === false
  const hasCompletedUnsettled = done?.isUnsettled || undefined
  return { kind: 'ok', output, children: { ...children, hasNothingToUndo, hasCompletedUnsettled } }
}

async function readResult(look: ChildLook): Promise<string> {
  const [row] = (await query<Place & { result: string | null }>(look, READ_RESULT)).rows
  return (row && decrypt(placeOf(look.runtime.keyring, row), 'result', row.result)) ?? ''
}

function describeFailure(
  { request }: ChildLook,
  { invalid, firstProblem }: Children,
  last: FailedChild | undefined,
): string {
  const { name, job } = request
  if (last === undefined) {
    const items = invalid === 1 ? '1 item' : `${invalid} items`
    const cause = firstProblem ?? 'it is invalid, or its ID is in use'
    return `Step '${name}' could not start ${items}${invalid === 1 ? '' : '. The first one'}: ${cause}`
  }
  return (
    `The child '${job.workflow ?? job.name}' ${unqualifyId(last.id)} of step '${name}' ` +
    `ended as ${last.status}${last.error ? `: ${last.error}` : ''}`
  )
}

async function startMore(
  look: ChildLook,
  access: JobAccess,
  children: Children,
): Promise<Children> {
  const { items, job, kind } = look.request
  const seen = children.started + children.invalid
  const page =
    typeof items === 'function'
      ? await readPage(look, items, children)
      : items.slice(seen, seen + PAGE_ITEMS)
  const { count, errors } =
    page.length === 0 ? { count: 0, errors: [] } : await start(look, access, page, children)
  const inputs = page.slice(0, count)
  // An item of a `fanOut` that cannot be started only counts as failed. For a `child` it is a mistake,
  // because the function has computed that one input itself.
  if (kind === 'child' && errors.length > 0) throw invalidValue(describeProblem(errors[0]))
  if (errors.length > 0) look.onInvalid(errors[0])
  const isFirstProblem = errors.length > 0 && children.invalid === 0
  const counts = {
    ...(isFirstProblem && { firstProblem: describeProblem(errors[0]) }),
    started: children.started + inputs.length - errors.length,
    invalid: children.invalid + errors.length,
  }
  if (typeof items !== 'function')
    return { ...children, ...counts, isExhausted: seen + inputs.length >= items.length }
  const after =
    inputs.length === 0 ? undefined : { text: cursorOf(look, inputs.at(-1)), version: job.version }
  return { ...children, ...counts, after, isExhausted: inputs.length === 0 }
}

async function readPage(
  look: ChildLook,
  items: (page: never) => unknown,
  { after }: Children,
): Promise<readonly unknown[]> {
  const { job } = look.request
  // The last item is the cursor, and an earlier release may have stored it. It is upcast to the current
  // version, because `items` could otherwise misread it and start again from the beginning.
  const json =
    after && workflowValues.upcastStored(job.input, job, after.text, after.version, 'the last item')
  const page = {
    tx: look.executor,
    after: after && toSchemaInput(job.input, json),
    limit: PAGE_ITEMS,
  }
  // The function was declared for this database and this child.
  const inputs = await items(page as never)
  if (!Array.isArray(inputs) || inputs.length > PAGE_ITEMS)
    throw invalidValue(
      `\`items\` must return an array of at most \`limit\` inputs, which is ${PAGE_ITEMS}`,
    )
  const cursor = after && withoutMarks(after.text)
  if (cursor !== undefined && inputs.some((each) => isItem(look, each, cursor)))
    throw invalidValue('`items` has returned `after` again. Return only the inputs that follow it')
  return inputs
}

/** An item that is too large to be a cursor is not the cursor. */
function isItem(look: ChildLook, item: unknown, cursor: string): boolean {
  const text = textOf(look, item)
  return text !== undefined && withoutMarks(text) === cursor
}

function cursorOf(look: ChildLook, item: unknown): string {
  const text = textOf(look, item)
  if (text === undefined) throw workflowValues.tooLarge('the last item of a page')
  return text
}

function lenient(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

/**
 * Returns an item as JSON text, or `undefined` if it is far above the limit. It also accepts an invalid item, which may
 * still have to serve as the cursor.
 */
function textOf({ request }: ChildLook, item: unknown, copy = capture): string | undefined {
  const { input } = request.job
  const captured = copy(input, item, 'stored')
  if (captured.issues === undefined) return writeStored(input, captured.json, item) ?? 'null'
  try {
    return stringifyBounded(item, VALUE_BYTES_MAX, lenient) ?? 'null'
  } catch (cause) {
    if (cause instanceof TooLargeError) return undefined
    throw invalidValue(`an input of its child is invalid: ${describeIssues(captured.issues)}`, {
      cause,
    })
  }
}

/**
 * Returns a child's idempotency key, which depends on both the position and the content of its item. Two items can be
 * equal, and after a restore another item can have the same position.
 */
function keyOfItem(
  look: ChildLook,
  salt: string | undefined,
  position: number,
  item: unknown,
): string {
  // An item without a text gets no child.
  const text = textOf(look, item, captureForKey) ?? ''
  return deriveKey(look.parent.key + (salt ?? ''), position, withoutMarks(text))
}

const ITEMS_CHANGED =
  'its items or their IDs have changed since it started its children, so the repair cannot continue them. ' +
  'Derive them from values that do not change, or cancel the run and start one with another ID'

/**
 * Finds the current item of each repaired child. A run is recognized by its ID, and one of several jobs by its key.
 * Items that do not match the children are a mistake, because new children could repeat the effects of the old ones.
 */
async function matchItems(
  look: ChildLook,
  access: JobAccess,
  children: Children,
): Promise<InputOf> {
  const { items, kind, job, workflow } = look.request
  if (typeof items === 'function' || (kind === 'fanOut' && !children.mayHaveNewItems))
    return async () => undefined
  if (children.isExhausted && items.length !== children.started + children.invalid)
    throw invalidValue(ITEMS_CHANGED)
  const runs = workflow && look.engine.open(look.runtime, look.tx, workflow)
  // A row is built again when it is needed, because all inputs together can be too large to keep.
  const builders = new Map<string, () => Promise<{ readonly input: string | undefined }>>()
  for (const [position, input] of items.entries()) {
    const key = keyOfItem(look, children.salt, position, input)
    const build = () => (runs ? toRunRow(runs, input, key) : toJobRow(access, { input }, 0))
    // An invalid item has no child.
    const row = await build().catch(() => undefined)
    if (row !== undefined)
      builders.set('run_id' in row ? row.run_id : kind === 'child' ? '' : key, build)
  }
  return async ({ id, idempotencyKey }, place) => {
    const name = runs ? id : kind === 'child' ? '' : idempotencyKey
    const build = builders.get(name)
    if (build === undefined) throw invalidValue(ITEMS_CHANGED)
    const { input } = await build()
    // The row of a run has been encrypted for its place already.
    return { input: runs ? input : encrypt(place, 'input', input), version: job.version }
  }
}

/** Starts the first `count` inputs, up to `PAGE_BYTES`. `errors` has one for each that could not be started. */
async function start(
  look: ChildLook,
  access: JobAccess,
  inputs: readonly unknown[],
  { started, invalid, mayUndo, salt }: Children,
): Promise<{ readonly count: number; readonly errors: readonly unknown[] }> {
  const { workflow, maxFailures } = look.request
  const parent: JobParent = {
    ...look.parent,
    mayUndo: mayUndo && !look.hasPassedPivot,
    wakes: maxFailures < Infinity ? 'on-failure' : undefined,
  }
  const errors: unknown[] = []
  let count = 0
  const convert = async <Row extends { readonly input: string | undefined }>(
    toRow: (input: unknown, key: string) => Promise<Row>,
  ): Promise<Row[]> => {
    const rows: Row[] = []
    for (let bytes = 0; count < inputs.length && bytes < PAGE_BYTES; count += 1) {
      const key = keyOfItem(look, salt, started + invalid + count, inputs[count])
      try {
        const row = await toRow(inputs[count], key)
        bytes += Buffer.byteLength(row.input ?? '')
        rows.push(row)
      } catch (error) {
        errors.push(error)
      }
    }
    return rows
  }
  if (workflow === undefined) {
    const rows = await convert(async (item, key) => {
      const { input } = await toJobRow(access, { input: item }, 0)
      return { input, item, key }
    })
    await enqueueJobs(
      access,
      rows.map(({ item }) => ({ input: item })),
      parent,
      rows.map(({ key }) => key),
    )
    return { count, errors }
  }
  const runs = look.engine.open(look.runtime, look.tx, workflow)
  const rows = await convert((input, key) => toRunRow(runs, input, key))
  const { taken } = await insertRuns(runs, rows, parent)
  const conflicts = taken.map(({ run_id: id }) =>
    invalidValue(
      `'${workflow.name}' was already started for the ID '${unqualifyId(id)}'. Each child needs its own ID`,
    ),
  )
  return { count, errors: [...errors, ...conflicts] }
}

/**
 * Waits until each child workflow has ended or waits for its parent (held-children-undo-nothing in `child-holds.ts`).
 * If they have nothing to undo, the step's compensation can end without waiting for its turn.
 */
async function awaitHeld(look: ChildLook, children: Children): Promise<StepOutcome> {
  if ((await query(look, AWAIT_HELD)).rowCount > 0)
    return { kind: 'waiting', children, seenWakes: look.wakes }
  const done = await readCompleted(look, children)
  const hasWorkLeft = done?.isUndoable === true || (await query(look, FIND_UNFINISHED)).rowCount > 0
  if (!hasWorkLeft) return { kind: 'waiting', children: { ...children, hold: 'lifted' } }
  const outcomes = done?.isUnsettled
    ? { hasUnknown: true, hasUnsettled: true }
    : await findUnknown(look, children)
  return { kind: 'waiting', children: { ...children, ...outcomes, hold: 'stopped' } }
}

async function undo(look: ChildLook, access: JobAccess, children: Children): Promise<StepOutcome> {
  const isJob = look.request.workflow === undefined
  // The first look cancels all runs at once, and none can reach a pivot afterward.
  if (!isJob && look.entry.undo?.sentAtMs === undefined) {
    const { pivot } = await stopDescendants(look, [children.key], { holdsChildren: false })
    if (pivot !== undefined) return { kind: 'irreversible', children: { ...children, pivot } }
  }
  if (children.hold === 'stopping') return awaitHeld(look, children)
  const isSingle = access.job.retry.maxAttempts === 1
  const parksJobs = isJob && look.request.mayStand !== true
  if (parksJobs && (await query(look, PARK_JOBS, PARENT_REASON)).rowCount > 0)
    return { kind: 'waiting', children }
  if (isJob || children.mayUndo) {
    const { rowCount } = await (isJob
      ? query(look, CANCEL_JOBS, PARENT_REASON, isSingle)
      : query(look, UNDO_RUNS, PARENT_REASON))
    if (rowCount > 0) {
      await access.onChange(isJob ? 'canceled' : 'enqueued', [])
      return { kind: 'waiting', children }
    }
  }
  if (isJob && (await query(look, NOTE_CANCELLATION, PARENT_REASON)).rowCount > 0)
    return { kind: 'waiting', children }
  const [awaited] = (
    await query<{ isOnHold: boolean }>(look, isSingle ? AWAIT_LAST : AWAIT_STOPPED)
  ).rows
  if (awaited !== undefined) {
    const mayBeOnHold = awaited.isOnHold || children.hold === 'lifted'
    if (mayBeOnHold && (await query(look, LIFT_HOLDS)).rowCount > 0)
      await access.onChange('enqueued', [])
    return { kind: 'waiting', children, seenWakes: look.wakes }
  }
  const undone = !isJob && (await query(look, FIND_UNDONE)).rowCount > 0
  const stopped = { ...children, ...(await findUnknown(look, children)) }
  // Saying that such a job has paid must not start the refund.
  if (isSingle && (await query(look, FIND_ASSUMED, children.settledAtMs ?? 0)).rowCount > 0)
    stopped.hasUnsettled = true
  return { kind: 'ok', output: '', children: stopped, undone }
}

/** True if `lookAtChildren` has failed because of a mistake in the function, or needs another release. */
export function isChildMistake(error: unknown): boolean {
  return isHoldfastError(error, 'HF_WORKFLOW_INVALID')
}
