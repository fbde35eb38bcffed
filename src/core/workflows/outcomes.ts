/**
 * Records the outcome of one attempt of a step in the journal. It does no I/O, and runs no code of the function.
 *
 * Invariants:
 *   steps-retry-like-queue-items: Attempts are counted and delayed by the rules of the work queue.
 *   only-actionable-failures-are-final: A step fails for good only if the run can act on that. A compensation, or a
 *     step in which a pivot may have taken effect, waits for an operator instead when its retries have run out.
 *   step-mistakes-await-an-operator: A mistake in a step waits for an operator, because a retry could repeat its
 *     effect.
 *   single-attempt-steps-never-restart: With `maxAttempts: 1`, only `retryAfter` or an operator starts a step's
 *     function or its compensation again. Only a conclusive attempt fails such a step (`queue/unanswered.ts`). After
 *     any other end, it waits for an operator.
 */
import { assert } from '../base/errors/assert.ts'
import type { Code } from '../base/errors/code.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { describeError, toStoredText } from '../runtime/background/stored-values.ts'
import { afterAttempt, parkOnlyStart } from '../queue/retries.ts'
import {
  appendRecord,
  type AttemptOrigin,
  type AttemptRecord,
  toAttemptRecord,
} from '../queue/history.ts'
import { type ErrorClass, errorCodeOf, isInterruption } from '../queue/classify-error.ts'
import { GRACE_MS } from '../queue/function-runner.ts'
import {
  INTERRUPTIONS_MAX,
  interruptedTooOftenError,
  isRetriedAfterCrashes,
} from '../queue/interruptions.ts'
import { LEASE_EXPIRED } from '../queue/lease-duration.ts'
import { RetryRequest } from '../queue/endings.ts'
import { settle, unansweredAfter } from '../queue/unanswered.ts'
import { type Journal, ON_COMPENSATED } from './journal.ts'
import type { Request } from './requests.ts'
import {
  attemptOf,
  type Attempts,
  type Children,
  type Entry,
  hasEnded,
  isInFlight,
  isOverdue,
  type Setback,
  type StoredFailure,
  taskOf,
  type TaskState,
} from './states.ts'
import { isOutcomeUnknown, unansweredSince } from './unknown-outcomes.ts'
import { workflowValues } from './values.ts'

/** One attempt of a step or of its compensation. */
export interface Action<R extends Request = Request> {
  readonly request: R
  /** The step's entry before the attempt. A transaction's is in the journal only once it has an outcome. */
  readonly entry: Entry
  readonly isCompensation: boolean
  /** The result of the step that is being compensated. */
  readonly output?: unknown
}

/** How an attempt has ended. Values are the text from `encodeResult`. */
export type StepOutcome =
  | {
      readonly kind: 'ok'
      readonly output: string
      readonly isTransformed?: boolean
      readonly undone?: boolean | undefined
      readonly children?: Children
      /** The number of chunks that it has written to the output stream. */
      readonly chunks?: number
    }
  | { readonly kind: 'refused'; readonly code: string; readonly data: string }
  | {
      readonly kind: 'error'
      readonly error: unknown
      /** What the step has thrown. It differs from `error` if a library has wrapped an error of the database. */
      readonly thrown?: unknown
      readonly errorClass: ErrorClass
      readonly mayHaveEffect: boolean
      /** False if the application's function was not called. */
      readonly hasStarted: boolean
    }
  /** The function has ignored its signal, and is still running. Its real outcome follows. */
  | { readonly kind: 'overdue'; readonly message: string; readonly code: Code }
  | { readonly kind: 'aborted'; readonly code: string; readonly isFinal: boolean }
  | { readonly kind: 'mistake'; readonly message: string }
  /** The children have not all ended. Without `seenWakes`, the step has more to do at once. */
  | {
      readonly kind: 'waiting'
      readonly children: Children
      readonly seenWakes?: number | undefined
    }
  /** The children cannot be stopped or compensated, because of a pivot. */
  | { readonly kind: 'irreversible'; readonly children: Children }
  /** Too many children have not completed. */
  | {
      readonly kind: 'child-failed'
      readonly children: Children
      readonly message: string
      readonly code: string | undefined
    }

/** An attempt that has ended. Times are by the database's clock. */
export interface EndedAction extends Action {
  readonly outcome: StepOutcome
  readonly durationMs: number
  readonly atMs: number
  /** A random number in [0.5, 1). */
  readonly jitter: number
  /** Describes an unsuccessful attempt in the history. */
  readonly origin?: AttemptOrigin | undefined
}

const NOT_FINAL =
  'That does not prove that no attempt has taken effect. Retry it, or record its outcome with `--assume`. ' +
  'If the provider has proved it, let the step pass `{ final: true }`'

/** Records an attempt. */
export function recordOutcome(journal: Journal, ended: EndedAction): void {
  const { request, outcome, isCompensation, atMs } = ended
  let entry = journal.get(request.name) ?? ended.entry
  // A transaction has its first effect now, so this is its place in the order of compensation.
  if (!isInFlight(entry) && entry.step.effect === 'none')
    entry = { ...ended.entry, position: journal.nextPosition }
  if ('children' in outcome)
    entry = { ...entry, children: outcome.children, step: { ...entry.step, effect: 'possible' } }
  switch (outcome.kind) {
    case 'ok':
      if (outcome.chunks) journal.addChunks(entry.name, outcome.chunks)
      return isCompensation
        ? recordCompensation(journal, entry, ended, outcome.undone)
        : recordSuccess(journal, entry, ended, outcome)
    case 'refused':
      return recordRefusal(journal, entry, ended, outcome)
    case 'error':
      return recordError(journal, entry, ended, outcome)
    case 'overdue':
      return recordOverdue(journal, entry, atMs, outcome)
    case 'aborted':
      return recordAbort(journal, entry, ended, outcome)
    case 'mistake': {
      const error = workflowValues.invalidValue(outcome.message)
      return void halt(journal, withError(entry, ended, error), atMs, outcome.message, error.code)
    }
    case 'waiting': {
      const { seenWakes } = outcome
      const next: TaskState =
        seenWakes === undefined ? { state: 'ready' } : { state: 'waiting', seenWakes }
      return void journal.move(entry, {
        ...next,
        setback: undefined,
        sentAtMs: taskOf(entry).sentAtMs ?? atMs,
      })
    }
    case 'child-failed': {
      const { message, code } = outcome
      if (outcome.children.pivot !== undefined) return void halt(journal, entry, atMs, message)
      return failStep(journal, entry, atMs, toFailure(entry, code, message))
    }
    case 'irreversible':
      return recordIrreversible(journal, entry, ended)
  }
}

/**
 * Ends the attempts that an earlier worker has left in flight. That worker may still be alive and send them later,
 * so their outcomes are unknown. `lastClaim` is the record with which the queue has ended that worker's claim.
 */
export function recordInterruptions(
  journal: Journal,
  nowMs: number,
  lastClaim: AttemptRecord | null,
  crashes = 0,
): void {
  const {
    startedAtMs = 0,
    code = 'HF_LEASE_EXPIRED',
    message = LEASE_EXPIRED,
    worker,
    release,
  } = lastClaim ?? {}
  for (const before of journal.active.filter(isInFlight)) {
    const record = {
      attempt: attemptOf(before),
      startedAtMs: Math.max(startedAtMs, before.startedAtMs),
      code,
      message,
      worker,
      release,
      unansweredSinceMs:
        before.kind === 'step' ? unansweredAfterCrash(before, startedAtMs) : undefined,
    }
    // A query has no `sentAtMs`, and no effect.
    const wasSent = taskOf(before).sentAtMs !== undefined
    let entry = withRecord(wasSent ? withAttempts(before, { effect: 'possible' }) : before, record)
    const { setback } = taskOf(before)
    // The next attempt must not look as if its own function were overdue.
    if (setback !== undefined && isOverdue(taskOf(before)))
      entry = withAttempts(entry, { setback: { ...setback, error: message, code } })
    if (startsOnlyOnce(entry))
      halt(journal, entry, nowMs, parkOnlyStart(code).error, 'HF_OUTCOME_UNKNOWN')
    else if (!isRetriedAfterCrashes(crashes, code) && isInterruptedTooOften(journal, entry))
      haltInterrupted(journal, entry, nowMs)
    else journal.move(entry, { state: 'ready' })
  }
}

/** The last claim can be much later than the attempt in flight, if the claims between them have saved nothing. */
function unansweredAfterCrash(entry: Entry, claimedAtMs: number): number {
  const task = taskOf(entry)
  // Version 0.4 has not recorded when a compensation began.
  const {
    sentAtMs = entry.undo === undefined ? entry.startedAtMs : claimedAtMs || entry.startedAtMs,
  } = task
  return unansweredSince(entry, task) ?? sentAtMs
}

/** See interruptions-are-bounded and progress-forgives-interruptions in `queue/interruptions.ts`. */
function isInterruptedTooOften(journal: Journal, entry: Entry): boolean {
  const latest = taskOf(entry).history?.slice(-INTERRUPTIONS_MAX) ?? []
  if (latest.length < INTERRUPTIONS_MAX || !latest.every(({ code }) => isInterruption(code)))
    return false
  const sinceMs = latest[0]?.startedAtMs ?? 0
  if (sinceMs < (journal.header.retriedAtMs ?? 0)) return false
  return !journal.entries.map(taskOf).some((task) => hasEnded(task) && task.endedAtMs > sinceMs)
}

function haltInterrupted(journal: Journal, entry: Entry, nowMs: number): void {
  const error = interruptedTooOftenError('it')
  halt(journal, entry, nowMs, describeError(error), error.code)
}

/** Shows the error on the run. The step stays in flight, and is due again if its worker ends first. */
function recordOverdue(
  journal: Journal,
  entry: Entry,
  atMs: number,
  { message, code }: Extract<StepOutcome, { kind: 'overdue' }>,
): void {
  const earlier = taskOf(entry).setback ?? { failures: 0, sinceMs: atMs - GRACE_MS, retriedMs: 0 }
  const setback = { ...earlier, error: message, code, retryAtMs: atMs }
  journal.set(withAttempts(entry, { setback }))
}

function startsOnlyOnce(entry: Entry): boolean {
  const task = taskOf(entry)
  return task.state === 'running' && task.startsOnlyOnce
}

/** Returns an entry in which the task in progress knows more about its attempts. */
export function withAttempts(entry: Entry, attempts: Partial<Attempts>): Entry {
  return {
    ...entry,
    [entry.undo === undefined ? 'step' : 'undo']: { ...taskOf(entry), ...attempts },
  }
}

function withRecord(entry: Entry, record: AttemptRecord): Entry {
  return withAttempts(entry, { history: appendRecord(taskOf(entry).history, record) })
}

/** Adds the attempt that has just ended with an error to the history. */
function withError(
  entry: Entry,
  { atMs, durationMs, origin = {} }: EndedAction,
  error: unknown,
): Entry {
  const times = { attempt: attemptOf(entry), startedAtMs: atMs - durationMs, durationMs }
  const record = toAttemptRecord(error, times, origin)
  if (entry.kind !== 'step') return withRecord(entry, record)
  const earlierMs = unansweredSince(entry, taskOf(entry))
  const unansweredSinceMs = unansweredAfter(earlierMs, error, record.startedAtMs)
  return withRecord(entry, { ...record, unansweredSinceMs })
}

/** True if an attempt of a step that has ended may have taken effect. The attempt in flight does not count. */
function isInDoubt(entry: Entry): boolean {
  return isOutcomeUnknown({ ...entry, step: { ...entry.step, state: 'ready' } })
}

function toFailure(entry: Entry, code: string | undefined, message: string): StoredFailure {
  const failure = { reason: 'failed', step: entry.name, code, message } as const
  return isInDoubt(entry) ? { ...failure, isOutcomeUnknown: true } : failure
}

/** Stops a step or its compensation until an operator continues it, and returns the new entry. */
export function halt(
  journal: Journal,
  before: Entry,
  nowMs: number,
  error: string,
  code?: Code,
): Entry {
  const { failures = 0, sinceMs = nowMs, retriedMs = 0 } = taskOf(before).setback ?? {}
  const setback = { error, code, failures: failures + 1, sinceMs, retriedMs }
  const entry = journal.move(before, { state: 'halted', setback })
  journal.notices.push({ change: 'step-failed', entry, detail: error, code })
  return entry
}

/** Fails a step that must not be retried. It keeps the setback, so it is halted if the failure is withdrawn. */
function failStep(journal: Journal, entry: Entry, endedAtMs: number, failure: StoredFailure): void {
  journal.move(halt(journal, entry, endedAtMs, failure.message), {
    state: 'failed',
    failure,
    endedAtMs,
  })
}

/** Returns the state of a task that has had a setback and goes on. */
export function stateAfter(setback: Setback): TaskState {
  const { retryAtMs } = setback
  if (retryAtMs === undefined) return { state: 'halted', setback }
  return { state: 'retrying', setback: { ...setback, retryAtMs } }
}

function recordSuccess(
  journal: Journal,
  before: Entry,
  { atMs: endedAtMs }: EndedAction,
  { output, isTransformed }: Extract<StepOutcome, { kind: 'ok' }>,
): void {
  const { step, kind } = before
  const effect = kind === 'call' && step.sentAtMs === undefined ? 'none' : 'possible'
  const next: TaskState =
    step.state === 'failed'
      ? { ...step, lateOutput: output }
      : { state: 'succeeded', output, isTransformed, endedAtMs }
  let entry = journal.move(before, { ...next, effect, setback: undefined }, 'step')
  // The call was repeated because its compensation needs the output.
  if (entry.undo !== undefined) entry = journal.move(entry, { state: 'ready', setback: undefined })
  journal.notices.push({ change: 'step-completed', entry })
}

function recordCompensation(
  journal: Journal,
  before: Entry,
  { request, atMs }: EndedAction,
  undone: boolean | undefined,
): void {
  const isDeclared = request.kind === 'call' && request.compensate?.input === undefined
  if (undone === false && isDeclared && before.step.state === 'succeeded') {
    const cause = before.step.isAssumed
      ? 'Only an operator has recorded that success'
      : 'The callee has lost the idempotency key, or derives or scopes it differently now'
    const error =
      `${before.target} succeeded, but its compensation found nothing to undo. ` +
      `${cause}. Undo the call by hand`
    return void halt(journal, before, atMs, error)
  }
  const effect = undone === false ? 'none' : 'possible'
  const entry = journal.move(before, {
    state: 'succeeded',
    output: '',
    endedAtMs: atMs,
    effect,
    setback: undefined,
  })
  journal.notices.push({ change: 'step-compensated', entry })
}

function recordRefusal(
  journal: Journal,
  entry: Entry,
  { isCompensation, atMs }: EndedAction,
  { code, data }: { readonly code: string; readonly data: string },
): void {
  const message = `${isCompensation ? entry.compensation : entry.target} refused: ${code}`
  if (isCompensation)
    return void halt(journal, withAttempts(entry, { effect: 'refused' }), atMs, message)
  const refused = withAttempts({ ...entry, undo: undefined }, { effect: 'refused' })
  // The call was repeated only to learn whether it has to be undone.
  if (entry.undo !== undefined) return void journal.set(refused)
  failStep(journal, refused, atMs, { reason: 'refused', step: entry.name, code, data, message })
}

function recordError(
  journal: Journal,
  before: Entry,
  ended: EndedAction,
  { error: cause, errorClass, mayHaveEffect, hasStarted }: Extract<StepOutcome, { kind: 'error' }>,
): void {
  const { request, isCompensation, atMs, durationMs, jitter } = ended
  let entry = hasStarted ? withError(before, ended, cause) : before
  const isPivotFailing = entry.isPivot === true && errorCodeOf(cause) === 'HF_FAIL_REQUESTED'
  if (isPivotFailing && !isInDoubt(entry)) entry = withAttempts(entry, { effect: 'refused' })
  // A call that is repeated for its compensation says nothing about the effect of that compensation.
  else if (mayHaveEffect && (isCompensation || entry.undo === undefined))
    entry = withAttempts(entry, { effect: 'possible' })
  const earlier = taskOf(entry).setback
  const { failures = 0, sinceMs = atMs, retriedMs = 0 } = earlier ?? {}
  const state = {
    // Some steps are retried beyond `maxAttempts` (only-actionable-failures-are-final), so that limit is applied below.
    retry: { ...request.retry, maxAttempts: Infinity },
    failures,
    retryingMs: atMs - sinceMs,
    retriedMs: earlier === undefined ? 0 : retriedMs + durationMs,
    jitter,
    hasUsedOnlyStart: hasStarted && startsOnlyOnce(entry),
  }
  const next = afterAttempt(state, cause, errorClass)
  const { status, code, isFailure = false } = next
  let error = next.error || 'It has asked for a later attempt'
  if (isPivotFailing && isInDoubt(entry) && status === 'failed') error += `. ${NOT_FINAL}`
  if (isFailure)
    journal.setHeader({ failures: (journal.header.failures ?? 0) + 1, lastFailedAtMs: atMs })
  if (status === 'parked') return void halt(journal, entry, atMs, error, code)
  if (hasStarted && isInterruptedTooOften(journal, entry))
    return haltInterrupted(journal, entry, atMs)
  if (status === 'ready') return void journal.move(entry, { state: 'ready' })
  const inMs = cause instanceof RetryRequest ? cause.delayMs(atMs) : (next.due?.inMs ?? 0)
  const count = failures + Number(isFailure)
  const isForward = entry.undo === undefined && entry.name !== ON_COMPENSATED
  const isLimited = isForward || startsOnlyOnce(entry)
  const isExhausted = status === 'failed' || (isLimited && count >= request.retry.maxAttempts)
  // A call or a transaction is always safe to repeat. The function of a step may not be, so it keeps to its limit.
  const mayRetry = status !== 'failed' && !(isExhausted && entry.kind === 'step')
  const isIrreversible = entry.isPivot
    ? entry.step.effect === 'possible'
    : entry.children?.pivot !== undefined
  const setback: Setback = {
    error,
    code,
    failures: count,
    sinceMs,
    retriedMs: next.retriedMs === undefined ? retriedMs : next.retriedMs + inMs,
    retryAtMs: mayRetry ? Math.ceil(atMs + inMs) : undefined,
  }
  const message = `Step '${entry.name}' gave up after attempt ${count}: ${error}`
  const failure = toFailure(entry, failureCodeOf(cause), message)
  const isFinal = isExhausted && isForward && !isIrreversible
  entry = journal.move(
    entry,
    isFinal ? { state: 'failed', failure, endedAtMs: atMs, setback } : stateAfter(setback),
  )
  const change = isFailure || isExhausted ? 'step-failed' : 'step-delayed'
  journal.notices.push({
    change,
    entry,
    detail: error,
    code,
    ...(isFinal && !isFailure && { hasWaitedTooLong: true }),
  })
}

/** Returns the argument of `fail`, or the `code` of what a step has thrown. */
function failureCodeOf(error: unknown): string | undefined {
  const code: unknown = isHoldfastError(error, 'HF_FAIL_REQUESTED')
    ? error.detail
    : Reflect.get(Object(error), 'code')
  return typeof code === 'string' || typeof code === 'number'
    ? toStoredText(String(code))
    : undefined
}

/** The function never receives this failure. The planner finds it, and fails the run if that is still possible. */
function recordAbort(
  journal: Journal,
  before: Entry,
  { atMs }: EndedAction,
  { code, isFinal }: Extract<StepOutcome, { kind: 'aborted' }>,
): void {
  assert(before.kind !== 'call', 'a call runs no code of the workflow')
  const entry = isFinal ? withAttempts(before, { history: settle(taskOf(before).history) }) : before
  if (entry.undo !== undefined || entry.name === ON_COMPENSATED)
    return void halt(
      journal,
      entry,
      atMs,
      `\`abort('${code}')\` was called while compensating, where nothing can be undone`,
    )
  const message = `Step '${entry.name}' aborted the run: ${code}`
  if (entry.isPivot && isInDoubt(entry))
    return void halt(journal, entry, atMs, `${message}. ${NOT_FINAL}`, 'HF_FAIL_REQUESTED')
  const failure = { reason: 'aborted', step: entry.name, code, message } as const
  const effect = entry.isPivot ? 'refused' : entry.step.effect
  journal.move(entry, { state: 'failed', failure, endedAtMs: atMs, effect, setback: undefined })
}

/**
 * Lets a step go forward again, because one of its descendants has reached a pivot before it could be stopped. If the
 * function has caught the step's failure, it has started no step since (business-errors-are-compensated-too in
 * `planner.ts`), so it can be rewound.
 */
function recordIrreversible(journal: Journal, before: Entry, { atMs }: EndedAction): void {
  // Only version 0.2 has begun to compensate such a run.
  if (journal.failure !== undefined)
    return void halt(
      journal,
      before,
      atMs,
      'the pivot of one of its children may have taken effect',
    )
  const entry = journal.set(before, { undo: undefined })
  if (entry.step.state === 'succeeded') return
  const reopened = entry.delivery.state === 'delivered' ? journal.rewind(entry) : entry
  journal.move(reopened, { state: 'ready', setback: undefined })
}
