/**
 * Records the outcome of one attempt of a step in the journal. It does no I/O, and runs no code of the function.
 *
 * Invariants:
 *   O1. Attempts are counted and delayed by the rules of the work queue.
 *   O2. A step fails for good only if the run can act on that. A compensation or a pivot whose outcome is unknown
 *       is retried until `retry.maxDuration`, and then waits for an operator.
 *   O3. A mistake in a step waits for an operator, because a retry could repeat its effect.
 *   O4. With `maxAttempts: 1`, only `retryAfter` or an operator starts a step's function or its compensation again.
 */
import { workflowValues } from './values.ts'
import {
  afterAttempt,
  appendRecord,
  type AttemptOrigin,
  type AttemptRecord,
  type ErrorClass,
  LEASE_EXPIRED,
  parkInterrupted,
  RetryRequest,
  toAttemptRecord,
} from '../../execution/work/index.ts'
import { assert, type Code } from '../../base/errors/index.ts'
import {
  attemptOf,
  type Children,
  type Entry,
  type Journal,
  ON_COMPENSATED,
  type Setback,
} from './journal.ts'
import type { Request } from './requests.ts'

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
      readonly errorClass: ErrorClass
      readonly mayHaveEffect: boolean
      /** False if the application's function was not called. */
      readonly hasStarted: boolean
    }
  | { readonly kind: 'aborted'; readonly code: string }
  | { readonly kind: 'mistake'; readonly message: string }
  /** The children have not all ended, or one has not completed. */
  | { readonly kind: 'waiting'; readonly children: Children }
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

/** Records an attempt. */
export function recordOutcome(journal: Journal, ended: EndedAction): void {
  const { request, outcome, isCompensation } = ended
  const before = journal.get(request.name) ?? { ...ended.entry, position: journal.next('position') }
  const children = 'children' in outcome && { children: outcome.children, mayHaveEffect: true }
  const entry = journal.set(before, { isInFlight: undefined, ...children })
  switch (outcome.kind) {
    case 'ok':
      if (outcome.chunks) journal.writtenChunks.set(entry.name, outcome.chunks)
      return isCompensation
        ? recordCompensation(journal, entry, ended, outcome.undone)
        : recordSuccess(journal, entry, ended, outcome)
    case 'refused':
      return recordRefusal(journal, entry, ended, outcome)
    case 'error':
      return recordError(journal, entry, ended, outcome)
    case 'aborted':
      return recordAbort(journal, entry, ended, outcome.code)
    case 'mistake':
      return halt(
        journal,
        withError(entry, ended, workflowValues.invalidValue(outcome.message)),
        ended.atMs,
        outcome.message,
      )
    case 'waiting':
      return void journal.set(entry, { setback: undefined })
    case 'child-failed': {
      const { message, code } = outcome
      const failure = { reason: 'failed', step: entry.name, code, message } as const
      return halt(journal, { ...entry, failure, endedAtMs: ended.atMs }, ended.atMs, message)
    }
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
): void {
  const {
    startedAtMs = 0,
    code = 'HF_LEASE_EXPIRED',
    message = LEASE_EXPIRED,
    worker,
    release,
  } = lastClaim ?? {}
  for (const before of journal.entries.filter(({ isInFlight }) => isInFlight)) {
    const { compensating, sentAtMs } = before
    const effect =
      compensating?.input === undefined
        ? sentAtMs !== undefined && before.wasRefused !== true && { mayHaveEffect: true }
        : { compensating: { ...compensating, mayHaveEffect: true } }
    const record = {
      attempt: attemptOf(before),
      startedAtMs: Math.max(startedAtMs, before.startedAtMs),
      code,
      message,
      worker,
      release,
    }
    const entry = journal.set(withRecord(before, record), { isInFlight: undefined, ...effect })
    if (entry.startsOnlyOnce === true)
      halt(journal, entry, nowMs, parkInterrupted(code).error, 'HF_OUTCOME_UNKNOWN')
  }
}

function withRecord(entry: Entry, record: AttemptRecord): Entry {
  const field = entry.compensating === undefined ? 'history' : 'compensationHistory'
  return { ...entry, [field]: appendRecord(entry[field], record) }
}

/** Adds the attempt that has just ended with an error to the history. */
function withError(
  entry: Entry,
  { atMs, durationMs, origin = {} }: EndedAction,
  error: unknown,
): Entry {
  const times = { attempt: attemptOf(entry), startedAtMs: atMs - durationMs, durationMs }
  return withRecord(entry, toAttemptRecord(error, times, origin))
}

/** Stops a step until an operator continues it, unless it has a `failure` on which the run can act. */
export function halt(
  journal: Journal,
  entry: Entry,
  nowMs: number,
  error: string,
  code?: Code,
): void {
  const { failures = 0, sinceMs = nowMs, retriedMs = 0 } = entry.setback ?? {}
  const setback = { error, code, failures: failures + 1, sinceMs, retriedMs }
  journal.notices.push({
    change: 'step-failed',
    entry: journal.set(entry, { setback }),
    detail: error,
    code,
  })
}

function recordSuccess(
  journal: Journal,
  entry: Entry,
  { atMs }: EndedAction,
  { output, isTransformed }: Pick<Entry, 'output' | 'isTransformed'>,
): void {
  const mayHaveEffect =
    entry.mayHaveEffect ?? (entry.kind !== 'call' || entry.sentAtMs !== undefined)
  const ended = journal.set(entry, {
    output,
    ...(isTransformed && { isTransformed }),
    mayHaveEffect,
    endedAtMs: atMs,
    setback: undefined,
  })
  if (entry.isPivot === true) journal.setHeader({ pivot: 'passed' })
  journal.notices.push({ change: 'step-completed', entry: ended })
}

function recordCompensation(
  journal: Journal,
  entry: Entry,
  { request, atMs }: EndedAction,
  undone: boolean | undefined,
): void {
  const isDeclared = request.kind === 'call' && request.compensate?.input === undefined
  if (undone === false && isDeclared && entry.output !== undefined) {
    const cause =
      entry.assumed === 'succeeded'
        ? 'Only an operator has recorded that success'
        : 'The callee has lost the idempotency key, or derives or scopes it differently now'
    const error =
      `${entry.target} succeeded, but its compensation found nothing to undo. ` +
      `${cause}. Undo the call by hand`
    return halt(journal, entry, atMs, error)
  }
  const ended = journal.set(entry, { compensatedAtMs: atMs, setback: undefined })
  return void journal.notices.push({ change: 'step-compensated', entry: ended })
}

function recordRefusal(
  journal: Journal,
  entry: Entry,
  { isCompensation, atMs }: EndedAction,
  { code, data }: { readonly code: string; readonly data: string },
): void {
  const message = `${isCompensation ? entry.compensation : entry.target} refused: ${code}`
  if (isCompensation) {
    const compensating = { input: entry.compensating?.input, wasRefused: true }
    return halt(journal, { ...entry, compensating }, atMs, message)
  }
  const refused = { ...entry, wasRefused: true, mayHaveEffect: undefined }
  // The call was repeated only to learn whether it has to be undone.
  if (entry.compensating !== undefined)
    return void journal.set(refused, { compensating: undefined, setback: undefined })
  if (journal.header.pivot === 'sent') journal.setHeader({ pivot: undefined })
  const failure = { reason: 'refused', step: entry.name, code, data, message } as const
  return halt(journal, { ...refused, failure, endedAtMs: atMs }, atMs, message)
}

function recordError(
  journal: Journal,
  before: Entry,
  ended: EndedAction,
  { error: cause, errorClass, mayHaveEffect, hasStarted }: Extract<StepOutcome, { kind: 'error' }>,
): void {
  const { request, isCompensation, atMs, durationMs, jitter } = ended
  const effect = isCompensation
    ? { compensating: { ...before.compensating, mayHaveEffect } }
    : { mayHaveEffect }
  const entry: Entry = {
    ...(hasStarted ? withError(before, ended, cause) : before),
    ...(mayHaveEffect && effect),
  }
  // The run can be compensated again once its pivot is known not to have happened. `fail` says so, as a refusal does.
  if (
    journal.header.pivot === 'sent' &&
    (entry.mayHaveEffect !== true || errorClass === 'permanent')
  )
    journal.setHeader({ pivot: undefined })
  const { failures = 0, sinceMs = atMs, retriedMs = 0 } = entry.setback ?? {}
  const state = {
    // Some steps are retried beyond `maxAttempts` (O2), so that limit is applied below.
    retry: { ...request.retry, maxAttempts: Infinity },
    failures,
    retryingMs: atMs - sinceMs,
    retriedMs: entry.setback === undefined ? 0 : retriedMs + durationMs,
    jitter,
    hasUsedOnlyStart: hasStarted && entry.startsOnlyOnce === true,
  }
  const next = afterAttempt(state, cause, errorClass)
  const { status, code, isFailure = false } = next
  const error = next.error || 'It has asked for a later attempt'
  if (status === 'ready') return void journal.set(entry)
  if (status === 'parked') return halt(journal, entry, atMs, error, code)
  const inMs = cause instanceof RetryRequest ? cause.delayMs(atMs) : (next.due?.inMs ?? 0)
  const count = failures + Number(isFailure)
  const isForward = entry.compensating === undefined && entry.name !== ON_COMPENSATED
  const isLimited = isForward || entry.startsOnlyOnce === true
  const isExhausted = status === 'failed' || (isLimited && count >= request.retry.maxAttempts)
  // A call or a transaction is always safe to repeat. The function of a step may not be, so it keeps to its limit.
  const mayRetry = status !== 'failed' && !(isExhausted && entry.kind === 'step')
  // A pivot that throws may have taken effect. With one attempt, its retry is as unsafe as after an interruption.
  const isUnknown = !mayRetry && entry.startsOnlyOnce === true && journal.header.pivot === 'sent'
  const setback: Setback = {
    error: isUnknown ? parkInterrupted(error).error : error,
    code: isUnknown ? 'HF_OUTCOME_UNKNOWN' : code,
    failures: count,
    sinceMs,
    retriedMs: next.retriedMs === undefined ? retriedMs : next.retriedMs + inMs,
    retryAtMs: mayRetry ? Math.ceil(atMs + inMs) : undefined,
  }
  const message = `Step '${entry.name}' gave up after attempt ${count}: ${error}`
  const failure = { reason: 'failed', step: entry.name, message } as const
  const isFinal = isExhausted && isForward && journal.header.pivot !== 'sent'
  const changed = journal.set(entry, { setback, ...(isFinal && { failure, endedAtMs: atMs }) })
  const change = isFailure || isExhausted ? 'step-failed' : 'step-delayed'
  journal.notices.push({ change, entry: changed, detail: error, code })
}

function recordAbort(journal: Journal, entry: Entry, { atMs }: EndedAction, code: string): void {
  assert(entry.kind !== 'call', 'a call runs no code of the workflow')
  const isForward = entry.compensating === undefined && entry.name !== ON_COMPENSATED
  if (!isForward || journal.header.pivot === 'passed') {
    const when = isForward ? 'after the pivot' : 'while compensating'
    const error = `\`abort('${code}')\` was called ${when}, where nothing can be undone`
    return halt(journal, entry, atMs, error)
  }
  const message = `Step '${entry.name}' aborted the run: ${code}`
  const failure = { reason: 'aborted', step: entry.name, code, message } as const
  journal.set(entry, { failure, endedAtMs: atMs, setback: undefined })
  return journal.fail(failure)
}
