/**
 * A step whose function runs as a job, and so does its compensation.
 *
 * The job receives a copy of the state and returns a changed copy. The saga takes the fields that
 * differ, so the updates of parallel branches remain, and an upcaster applies to both copies.
 */
import { isDeepStrictEqual } from 'node:util'
import { assert } from '../../base/errors/index.ts'
import { type Job, type RunStep, type Saga, stepJobName } from '../../model/index.ts'
import {
  type AnyJobContext,
  cancelJobs,
  deriveKey,
  enqueueJobs,
  findEndedJobs,
  type JobAccess,
  readJobValues,
  retryJobs,
} from '../jobs/index.ts'
import type { Delegation, Finding } from './delegation.ts'
import { type DraftSource, isAbort, stepContext } from './draft.ts'
import { decodeState, updateState } from './values.ts'

interface StepInput {
  readonly id: string
  readonly state: unknown
  readonly version: number
  readonly item: unknown
  /** For a compensation, the idempotency key of the step. */
  readonly stepKey: string | undefined
}

/** Returns the job of a step, with a function that converts between the two kinds of context. */
export function implementStepJob(saga: Saga, job: Job): Job {
  const run = async (context: AnyJobContext): Promise<unknown> => {
    // `start` has enqueued the job.
    const { id, item, stepKey, ...stored } = context.input as StepInput
    const state = await decodeState(saga, stored)
    const toResult = async (update: unknown): Promise<unknown> => {
      if (stepKey !== undefined || update === undefined) return null
      if (isAbort(update)) return update
      return { state: (await updateState(saga, state, update)).json, version: saga.version }
    }
    const complete: AnyJobContext['complete'] = (work, options) =>
      context.complete(async (scope) => toResult(await work(scope)), options)
    const own = stepContext({ id, principal: context.principal, state }, item)
    // The function was declared for this saga's state.
    const returned = await job.run({ ...context, ...own, stepKey, complete } as never)
    return '~ending' in Object(returned) ? returned : toResult(returned)
  }
  return { ...job, run }
}

/** Starts the step's job or that of its compensation, or looks at it. */
export async function advanceRunStep(delegation: Delegation<RunStep>): Promise<Finding> {
  const { children, isCompensation, path } = delegation
  const { active, isUndoing = false } = children
  if (active.length === 0) return isCompensation ? { outcome: 'done', children } : start(delegation)
  const access = open(delegation, isUndoing)
  const isStopping = isCompensation && !isUndoing
  if (isStopping) await cancelJobs(access, active)
  else if (children.hasFailed === true) await retryJobs(access, active)
  const [ended] = await findEndedJobs(access, active)
  if (ended === undefined) return { outcome: 'waiting', children }
  const isUnapplied = ended.status === 'completed' && children.completed === 0
  const { update, conflict } = isUnapplied
    ? await readUpdate(delegation.source, access, ended.id)
    : {}
  if (isStopping) {
    // The function may have finished just before the cancellation. Its compensation needs the result.
    const fields = isAbort(update) ? undefined : update
    const hasEffect = ended.hasStarted || ended.status === null
    if (delegation.step.compensation === undefined || !hasEffect)
      return { outcome: 'done', children, update: () => fields }
    return start(delegation, { stepKey: ended.idempotencyKey ?? delegation.stepKey, fields })
  }
  if (conflict !== undefined) {
    const message = `Step '${path}' has changed '${conflict}', and so has another step while it ran. Give each its own field`
    return { outcome: { reason: 'failed', message }, children }
  }
  if (ended.status === 'completed')
    return { outcome: 'done', children: { ...children, completed: 1 }, update: () => update }
  const problem =
    ended.status === 'failed'
      ? `gave up: ${ended.error}`
      : `is ${ended.status ?? 'no longer retained'}`
  return {
    outcome: { reason: 'failed', message: `The job of step '${path}' ${problem}` },
    children,
  }
}

function open(
  { serviceContext, source, step, sagas, tx }: Delegation<RunStep>,
  isCompensation: boolean,
): JobAccess {
  const name = stepJobName(source.saga.name, step.name, isCompensation)
  const job = serviceContext.service.jobs.find((each) => each.name === name)
  assert(job !== undefined, 'a service has the jobs of its sagas')
  return sagas.jobs.open(serviceContext, tx, job)
}

async function start(
  delegation: Delegation<RunStep>,
  undo?: { readonly stepKey: string; readonly fields: unknown },
): Promise<Finding> {
  const { source, item, children, parent, stepKey } = delegation
  const { saga, id } = source
  const isUndoing = undo !== undefined
  const state =
    undo?.fields === undefined ? source.state : await updateState(saga, source.state, undo.fields)
  const input: StepInput = {
    id,
    state: state.json,
    version: saga.version,
    item,
    stepKey: undo?.stepKey,
  }
  const key = isUndoing ? deriveKey(stepKey, 'compensate') : stepKey
  const jobs = await enqueueJobs(open(delegation, isUndoing), [{ input }], parent, [key])
  const active = jobs.map((each) => each.id)
  return {
    outcome: 'waiting',
    children: { ...children, active, isUndoing },
    update: () => undo?.fields,
  }
}

/** `conflict` is a field in which the update would overwrite that of another step. */
async function readUpdate(
  { saga, state }: DraftSource,
  access: JobAccess,
  id: string,
): Promise<{ update?: unknown; conflict?: string | undefined }> {
  const stored = await readJobValues(access, id)
  const result = JSON.parse(stored.result ?? 'null') ?? undefined
  if (result === undefined || isAbort(result)) return { update: result }
  const { value: before } = await decodeState(saga, JSON.parse(stored.input ?? '{}'))
  const { value: after } = await decodeState(saga, result)
  const isChangedIn = (other: object) => (name: string) =>
    !isDeepStrictEqual(Reflect.get(before, name), Reflect.get(other, name))
  const changed = Object.keys({ ...before, ...after }).filter(isChangedIn(after))
  return {
    update: Object.fromEntries(changed.map((name) => [name, Reflect.get(after, name)])),
    conflict: changed.find(isChangedIn(state.value)),
  }
}
