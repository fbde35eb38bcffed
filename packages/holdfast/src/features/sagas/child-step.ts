/**
 * A step that starts sagas or declared jobs, and waits for them. `child` is a `fanOut` with one item.
 *
 * The step's record has only the children in progress and the last input, so its size does not depend
 * on the number of items. A compensation finds the completed sagas by their parent.
 */
import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../base/errors/index.ts'
import { frameworkExecutor } from '../../db/index.ts'
import { qualifyId } from '../../execution/auth/index.ts'
import type { ChildStep, Job, Saga, SagaFailure, Schema } from '../../model/index.ts'
import { toSchemaInput } from '../../model/serialization/index.ts'
import {
  cancelJobs,
  decodeValue,
  deriveKey,
  enqueueJobs,
  findEndedJobs,
  readJobValues,
  retryJobs,
} from '../jobs/index.ts'
import { cancelSaga } from './client.ts'
import type { Delegation, Finding } from './delegation.ts'
import { NotAttempted } from './outcomes.ts'
import type { Children, Progress } from './progress.ts'
import { PARENT_SQL } from './tables.ts'
import {
  decodeState,
  invalidValue,
  parseStored,
  toStoredJson,
  toStoredText,
  upcastStored,
} from './values.ts'

/** A child that no longer runs. Its status is null if it is no longer retained. */
interface Ended {
  readonly id: string
  readonly status: string | null
  readonly error: string | null
  readonly code?: string | null
}

/** The operations on one kind of children. */
interface Target {
  readonly input: Schema
  readonly declared: Pick<Job, 'version' | 'upcast'>
  /** Only jobs need `keys`, because each saga has its own ID. */
  start(inputs: readonly unknown[], keys: readonly string[]): Promise<readonly string[]>
  findEnded(ids: readonly string[]): Promise<readonly Ended[]>
  readOutput(id: string): Promise<unknown>
  cancel(ids: readonly string[]): Promise<void>
  retry?(ids: readonly string[]): Promise<void>
  /** Makes completed children compensate, and returns them. */
  undo?(limit: number): Promise<readonly string[]>
}

/** Looks at the step's children, and starts, cancels or compensates the next ones. */
export async function advanceChildStep(delegation: Delegation<ChildStep>): Promise<Finding> {
  const { child } = delegation.step
  // The service has checked that the reference is one of its sagas or jobs.
  const target =
    'steps' in child ? sagaTarget(delegation, child as Saga) : jobTarget(delegation, child as Job)
  return delegation.isCompensation ? compensate(delegation, target) : proceed(delegation, target)
}

async function proceed(delegation: Delegation<ChildStep>, target: Target): Promise<Finding> {
  const { step, item, children: before } = delegation
  if (before.hasFailed === true) await target.retry?.(before.active)
  const ended = await target.findEnded(before.active)
  const failures = ended.filter(({ status }) => status !== 'completed')
  const excess = failures[Math.max(0, step.maxFailures - before.failed)]
  if (excess !== undefined)
    return { outcome: describeFailure(delegation, excess), children: before }
  const counts = {
    completed: before.completed + ended.length - failures.length,
    failed: before.failed + failures.length,
  }
  const children = await startMore(delegation, target, {
    ...before,
    ...counts,
    active: without(before.active, ended),
  })
  if (children.active.length > 0) return { outcome: 'waiting', children }
  const { save } = step
  if (save === undefined) return { outcome: 'done', children }
  const extra =
    step.kind === 'child' && ended[0] ? { output: await target.readOutput(ended[0].id) } : counts
  return { outcome: 'done', children, update: (draft) => draft.evaluate(save, item, extra) }
}

async function startMore(
  { step, context, stepKey }: Delegation<ChildStep>,
  target: Target,
  children: Children,
): Promise<Children> {
  const limit = step.concurrency - children.active.length
  if (children.isExhausted === true || limit <= 0) return children
  // The functions were declared for this saga's state and this child.
  if (step.kind === 'child')
    return {
      ...children,
      active: await target.start([step.input(context as never)], [stepKey]),
      isExhausted: true,
    }
  const after = await readCursor(target, children)
  const inputs = await step.input({ ...context, after, limit } as never)
  if (!Array.isArray(inputs) || inputs.length > limit)
    throw invalidValue(
      `\`items\` must return an array of at most \`limit\` inputs, which is ${limit}`,
    )
  if (inputs.length === 0) return { ...children, after: undefined, isExhausted: true }
  const stored = await Promise.all(
    inputs.map((each) => toStoredJson(target.input, each, 'an item')),
  )
  if (stored.some((each) => isDeepStrictEqual(each, children.after?.json)))
    throw invalidValue('`items` has returned `after` again. Return only the inputs that follow it')
  // Two items can be equal, and after a restore another item can have the same position.
  const started = children.completed + children.failed + children.active.length
  const keys = stored.map((each, index) => deriveKey(stepKey, started + index, each))
  return {
    ...children,
    after: { json: stored.at(-1), version: target.declared.version },
    active: [...children.active, ...(await target.start(inputs, keys))],
  }
}

/** A cursor in an old form would make `items` start again from the beginning. */
async function readCursor({ input, declared }: Target, { after }: Children): Promise<unknown> {
  if (after === undefined) return undefined
  const what = 'the last item that was started'
  delayIfNewer(declared, after.version, what)
  const json = upcastStored(declared, after.json, after.version, what)
  await parseStored(input, declared, json, declared.version, what)
  return toSchemaInput(input, json)
}

/** A child's version is not part of its parent's definition, so an older release still claims the parent. */
function delayIfNewer(declared: Target['declared'], version: number, what: string): void {
  if (version <= declared.version) return
  const cause = invalidValue(`${what} has version ${version}, which this release cannot read`)
  throw new NotAttempted('the step needs a newer release', { cause })
}

async function compensate(delegation: Delegation<ChildStep>, target: Target): Promise<Finding> {
  const { step, children: before } = delegation
  if (before.isUndoing !== true) await target.cancel(before.active)
  const ended = await target.findEnded(before.active)
  const active = without(before.active, ended)
  let { completed } = before
  if (step.isCompensated && target.undo !== undefined) {
    const lost = ended.find(({ status }) => status === null)
    if (lost !== undefined) return { outcome: describeFailure(delegation, lost), children: before }
    const undone = await target.undo(Math.max(0, step.concurrency - active.length))
    active.push(...undone)
    completed += ended.filter(({ status }) => status === 'completed').length - undone.length
  }
  const children = { ...before, active, completed, isUndoing: true }
  if (active.length > 0) return { outcome: 'waiting', children }
  if (!step.isCompensated || completed <= 0) return { outcome: 'done', children }
  const message = `${completed} completed '${step.child.name}' sagas are no longer retained or have passed a pivot. Undo them by hand`
  return { outcome: { reason: 'failed', message }, children }
}

function without(ids: readonly string[], ended: readonly Ended[]): string[] {
  const gone = new Set(ended.map(({ id }) => id))
  return ids.filter((id) => !gone.has(id))
}

function describeFailure(
  { step, path }: Delegation<ChildStep>,
  { id, status, error, code }: Ended,
): SagaFailure {
  const problem = status === null ? 'is no longer retained' : `ended as ${status}`
  const message = `The child '${step.child.name}' ${toStoredText(id)} of step '${path}' ${problem}${error ? `: ${error}` : ''}`
  return { reason: 'failed', message, ...(code ? { code } : {}) }
}

function jobTarget({ serviceContext, tx, sagas, parent }: Delegation<ChildStep>, job: Job): Target {
  const access = sagas.jobs.open(serviceContext, tx, job)
  return {
    input: job.input,
    declared: job,
    start: async (inputs, keys) =>
      (
        await enqueueJobs(
          access,
          inputs.map((input) => ({ input })),
          parent,
          keys,
        )
      ).map(({ id }) => id),
    findEnded: (ids) => findEndedJobs(access, ids),
    readOutput: async (id) => decodeValue(job, 'result', (await readJobValues(access, id)).result),
    cancel: (ids) => cancelJobs(access, ids),
    retry: (ids) => retryJobs(access, ids),
  }
}

const FIND_ENDED_SQL = `
  select wanted as id, status, failure->>'message' as error, failure->>'code' as code
  from unnest($2::text[]) as wanted left join lateral (
    select status, progress->'failure' as failure, expires_at from hf.saga
    where name = $1 and id = wanted and context->'parent' = $3::text::jsonb offset 0) as saga on true
  where status is null or expires_at is not null`

// Without a pivot, a completed saga still has everything that its compensations need.
const UNDO_SQL = `
  update hf.saga set status = 'running', cancel_reason = $3, expires_at = null, changes = changes + 1,
    is_ready = true, is_woken = true, wake_at = clock_timestamp(), xid = pg_current_xact_id()
  where (name, id) in (
    select name, id from hf.saga
    where ${PARENT_SQL} = md5($1::text::jsonb::text) and context ? 'parent' and status = 'completed' and not progress ? 'pivot'
    order by started_at desc, id desc limit $2 for no key update)
  returning id`

function sagaTarget(
  { serviceContext, tx, sagas, parent, source, stepKey }: Delegation<ChildStep>,
  saga: Saga,
): Target {
  const executor = frameworkExecutor(tx)
  const writer = sagas.inTransaction(serviceContext, tx, { parent, parentKey: stepKey })
  const reason = `Its parent '${parent.name}' is being compensated`
  const wake = (ids: readonly string[]): void =>
    tx.afterCommit(() => ids.forEach((id) => sagas.onReady(saga.name, id)))
  const startOne = async (input: unknown): Promise<string> => {
    // `start` validates the state.
    const { id, isNew } = await writer.start(saga, input as never)
    if (isNew) return qualifyId(source.principal?.tenant, id)
    const detail = `'${saga.name}' was already started for the ID '${toStoredText(id)}'. Each child needs its own ID`
    throw new HoldfastError('HF_SAGA_CONFLICT', { detail })
  }
  return {
    input: saga.state,
    declared: saga,
    start: (inputs) => Promise.all(inputs.map(startOne)),
    findEnded: async (ids) =>
      (await executor.query<Ended>(FIND_ENDED_SQL, [saga.name, ids, JSON.stringify(parent)])).rows,
    async readOutput(id) {
      const text = 'select progress from hf.saga where name = $1 and id = $2'
      const [row] = (await executor.query<{ progress: Progress }>(text, [saga.name, id])).rows
      if (row === undefined) return undefined
      delayIfNewer(saga, row.progress.version, `the state of '${saga.name}'`)
      return (await decodeState(saga, row.progress)).value
    },
    async cancel(ids) {
      await Promise.all(ids.map((id) => cancelSaga(executor, { name: saga.name, id }, reason)))
      wake(ids)
    },
    async undo(limit) {
      const { rows } = await executor.query<{ id: string }>(UNDO_SQL, [
        JSON.stringify(parent),
        limit,
        reason,
      ])
      const ids = rows.map(({ id }) => id).toSorted()
      wake(ids)
      return ids
    },
  }
}
