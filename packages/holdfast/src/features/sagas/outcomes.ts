/**
 * Records the outcome of a step's attempt in a saga's progress. It does no I/O.
 *
 * Invariants:
 *   O1. Only a failure of the step itself is an attempt. If Holdfast rejects, sheds or interrupts a
 *       step, the step is delayed, and its retry limits are not used up.
 */
import { assert, type Code, type HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { copyForAttempt } from '../../execution/index.ts'
import { type CallStep, type SagaFailure, unchecked } from '../../model/index.ts'
import { isPlainObject } from '../../model/serialization/index.ts'
import { isTurnedAway } from '../../rpc/index.ts'
import { type Draft, isAbort } from './draft.ts'
import { type Action, hasDeclaredCompensation, stepOf } from './planner.ts'
import type { StepRecord } from './progress.ts'
import { describeError, toStoredJson } from './values.ts'

/** The outcome of a call, without the types of its operation. */
export type CallOutcome =
  | { readonly kind: 'ok'; readonly value: unknown; readonly undone?: boolean }
  | {
      readonly kind: 'refused'
      readonly refusal: { readonly code: string; readonly data: unknown }
    }
  | {
      readonly kind: 'failed' | 'unknown'
      readonly error: HoldfastError
      /** True if this process aborted the call, because it is shutting down. */
      readonly isAborted?: boolean
    }

/** Wraps the error of a local transaction whose handler did not get its time, or needs a newer release (O1). */
export class NotAttempted extends Error {}

/** Errors that usually mean that the saga and the callee disagree, and not that one is down. */
const PERMANENT_CODES: ReadonlySet<Code> = new Set([
  'HF_CALLER_DENIED',
  'HF_CALL_CLIENT_ERROR',
  'HF_CALL_UNDECLARED',
  'HF_IDEMPOTENCY_KEY_CANCELLED',
  'HF_IDEMPOTENCY_KEY_INVALID',
  'HF_IDEMPOTENCY_KEY_MISMATCH',
  'HF_INPUT_INVALID',
  'HF_OPERATION_UNKNOWN',
  'HF_RESPONSE_INVALID',
])

/** A 401 from an external service is not permanent, because its credentials can be renewed. */
function isPermanent({ code, response }: HoldfastError): boolean {
  return PERMANENT_CODES.has(code) && response?.status !== 401
}

const ANY_JSON = unchecked()

/** Marks an action as no longer in flight, and returns its record. */
export function settle(draft: Draft, { path }: Action): StepRecord {
  const record = draft.find(path)
  assert(record !== undefined, 'P2: an action is recorded before it runs')
  delete record.isInFlight
  return record
}

/**
 * Records the attempts that an earlier worker left in flight. That worker may still be alive and
 * send its call later, so the outcome of each call is unknown. They have not failed, and are repeated
 * at once. `crashes.ts` deals with a saga that is the cause.
 */
export function recordInterruptions(draft: Draft): void {
  for (const record of draft.progress.steps.filter(({ isInFlight }) => isInFlight)) {
    delete record.isInFlight
    const step = stepOf(draft.saga, record)
    if (step?.kind === 'call') markPossibleEffect(step, record)
    if (record.compensationSentAtMs !== undefined) record.mayBeCompensated = true
  }
}

/** Counts the attempts that were left in flight as failed. The first one is repeated at once. */
export function countInterruptions(draft: Draft): void {
  const error = 'the worker stopped before it recorded the outcome'
  const nowMs = draft.now.earliestMs
  const interrupted = draft.progress.steps.filter(({ isInFlight }) => isInFlight)
  recordInterruptions(draft)
  for (const record of interrupted) {
    const { retry } = stepOf(draft.saga, record) ?? draft.saga
    if (record.failures === undefined)
      record.failures = { count: 1, sinceMs: nowMs, error, retryAtMs: nowMs }
    else draft.recordFailure(record, { error, retry })
  }
}

/** Records the outcome of a call or of a compensating call. */
export async function recordCall(
  draft: Draft,
  action: Action<CallStep>,
  outcome: CallOutcome,
): Promise<void> {
  const { step, isCompensation } = action
  const record = settle(draft, action)
  if (outcome.kind === 'ok' || outcome.kind === 'unknown') markPossibleEffect(step, record)
  if (outcome.kind === 'ok' && !isCompensation) record.hasSucceeded = true
  if (outcome.kind === 'refused' && !isCompensation) {
    delete record.mayHaveEffect
    record.wasRefused = true
  }
  if (outcome.kind === 'unknown' && isCompensation) record.mayBeCompensated = true
  if (outcome.kind === 'refused') delete record.mayBeCompensated
  if (step.phase === 'pivot' && record.mayHaveEffect !== true) delete draft.progress.pivot
  if ('error' in outcome && (outcome.isAborted === true || isTurnedAway(outcome.error))) {
    draft.recordDelay(record, step.retry, outcome.error)
    return
  }
  delete record.delays
  const { state } = draft
  try {
    if (outcome.kind === 'ok') {
      if (isCompensation) recordCompensation(draft, step, record, outcome.undone)
      else await recordSuccess(draft, action, record, outcome.value)
    } else if (outcome.kind === 'refused') {
      await recordRefusal(draft, action, record, outcome.refusal)
    } else {
      const { error } = outcome
      draft.recordFailure(record, {
        error: describeError(error),
        retry: step.retry,
        operation: isCompensation ? undefined : step.operation,
        retryAfterMs: error.retryAfterMs,
        isPermanent: isPermanent(error),
      })
    }
  } catch (error) {
    // The next attempt receives the same response again, because it has the same idempotency key.
    draft.state = state
    draft.recordBug(record, step.retry, error)
  }
}

function markPossibleEffect(step: CallStep, record: StepRecord): void {
  if (step.operation.operation.kind === 'command') record.mayHaveEffect = true
}

function recordCompensation(
  draft: Draft,
  step: CallStep,
  record: StepRecord,
  undone: boolean | undefined,
): void {
  if (record.status === 'running') draft.end(record, 'done')
  const hasSucceeded = record.hasSucceeded === true || record.assumedOutcome === 'succeeded'
  const isMissed = undone === false && hasSucceeded && hasDeclaredCompensation(step)
  if (!isMissed) return markCompensated(draft, record)
  const { target, operation } = step.operation
  const cause =
    record.hasSucceeded === true
      ? 'The callee has lost the idempotency key, or derives or scopes it differently now'
      : 'Only an operator has recorded that success'
  const error = `${target}.${operation.name} succeeded, but its compensation found nothing to undo. ${cause}. Undo the call by hand`
  return draft.halt(record, error, false)
}

/** Ends the compensation of a step. */
export function markCompensated(draft: Draft, record: StepRecord): void {
  record.status = 'compensated'
  record.compensatedAtMs = draft.now.earliestMs
  draft.notices.push({ change: 'step-compensated', step: record.path })
}

async function recordSuccess(
  draft: Draft,
  { step, item }: Action<CallStep>,
  record: StepRecord,
  output: unknown,
): Promise<void> {
  const { compensation, save } = step
  if (step.phase === 'pivot') draft.progress.pivot = 'passed'
  let update: unknown
  let bug: { readonly error: unknown } | undefined
  try {
    update = save && draft.evaluate(save, item, { output })
    await draft.applyUpdate(record, update)
  } catch (error) {
    // The call has taken effect, so it must be possible to compensate it even if `save` never works.
    if (compensation?.input === undefined) throw error
    bug = { error }
  }
  if (compensation?.input !== undefined) {
    const unsaved = bug !== undefined && isPlainObject(update) ? update : {}
    const state = copyForAttempt({ ...draft.state.value, ...unsaved })
    const input = draft.evaluate(compensation.input, item, { output, state })
    const schema = compensation.operation.operation.input
    record.compensationInput = {
      json: await toStoredJson(schema, input, "the compensation's input"),
    }
  }
  if (bug !== undefined) throw bug.error
  draft.end(record, 'done')
}

async function recordRefusal(
  draft: Draft,
  { step, item, isCompensation }: Action<CallStep>,
  record: StepRecord,
  refusal: { readonly code: string; readonly data: unknown },
): Promise<void> {
  const { target, operation } = (isCompensation && step.compensation?.operation) || step.operation
  const { code } = refusal
  const message = `${target}.${operation.name} refused: ${code}`
  // A declared compensation finds its call by the idempotency key, so a retry must not change it.
  if (isCompensation) return draft.halt(record, message, step.compensation?.input !== undefined)
  if (step.onRefused !== undefined && draft.progress.failure === undefined) {
    await draft.applyUpdate(record, draft.evaluate(step.onRefused, item, { refusal }))
    if (!hasDeclaredCompensation(step) || draft.progress.failure !== undefined)
      return draft.end(record, 'done', message)
    // The callee's prepare phase may have had effects, and the saga may never compensate.
    record.isRefusalHandled = true
    record.note = message
    delete record.failures
    return undefined
  }
  const schema = operation.refuses[code] ?? ANY_JSON
  // The data is informative. If it cannot be stored, the saga must still be compensated.
  const data = await toStoredJson(schema, refusal.data, 'the data').catch(() => undefined)
  const failure: SagaFailure = { reason: 'refused', code, data, message }
  return draft.fail(record, failure)
}

/** Records the result of a local handler. @throws HF_SAGA_INVALID if the result is invalid. */
export async function recordLocal(draft: Draft, action: Action, result: unknown): Promise<void> {
  const record = settle(draft, action)
  delete record.delays
  if (action.isCompensation) return markCompensated(draft, record)
  // The result of `onCompensated` has no meaning.
  if (draft.progress.failure === undefined) await draft.applyUpdate(record, result)
  if (isAbort(result)) return draft.end(record, 'failed', 'Aborted the saga')
  record.mayHaveEffect = true
  if (action.step.phase === 'pivot') draft.progress.pivot = 'passed'
  return draft.end(record, 'done')
}

/** Records a local transaction that was rolled back. */
export function recordRollback(draft: Draft, action: Action, error: unknown): void {
  const record = settle(draft, action)
  const { retry } = action.step
  if (error instanceof NotAttempted || isTurnedAway(error)) {
    draft.recordDelay(record, retry, error instanceof NotAttempted ? error.cause : error)
    return
  }
  delete record.delays
  if (isHoldfastError(error, 'HF_SAGA_STEP_TIMEOUT') || isHoldfastError(error, 'HF_DB_TIMEOUT'))
    draft.recordFailure(record, { error: describeError(error), retry })
  else draft.recordBug(record, retry, error)
}
