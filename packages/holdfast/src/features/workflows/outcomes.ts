/**
 * Records the outcome of one attempt of a step in the journal. It does no I/O, and runs no code of the function.
 *
 * Invariants:
 *   O1. Attempts are counted and delayed by the rules of the work queue.
 *   O2. A step fails for good only if the run can act on that. A compensation or a pivot whose outcome is unknown
 *       is retried until `retry.maxDuration`, and then waits for an operator.
 *   O3. A mistake in a step waits for an operator, because a retry could repeat its effect.
 */
import { assert } from '../../base/errors/index.ts'
import { afterError } from '../../execution/work/index.ts'
import { type Children, type Entry, type Journal, ON_COMPENSATED } from './journal.ts'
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
      /** False if it does not count as an attempt. */
      readonly isFailure: boolean
      readonly mayHaveEffect: boolean
      /** True if a shutdown has stopped it, so that another worker may repeat it at once. */
      readonly isHandover?: boolean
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
      return halt(journal, entry, ended.atMs, outcome.message)
    case 'waiting':
      return void journal.set(entry, { setback: undefined })
    case 'child-failed': {
      const { message, code } = outcome
      const failure = { reason: 'failed', step: entry.name, code, message } as const
      return halt(journal, { ...entry, failure, endedAtMs: ended.atMs }, ended.atMs, message)
    }
  }
}

/** The worker that has left an attempt in flight may still be alive and send it later, so its outcome is unknown. */
export function recordInterruptions(journal: Journal): void {
  for (const entry of journal.entries.filter(({ isInFlight }) => isInFlight)) {
    const { compensating, sentAtMs } = entry
    const effect =
      compensating?.input === undefined
        ? sentAtMs !== undefined && entry.wasRefused !== true && { mayHaveEffect: true }
        : { compensating: { ...compensating, mayHaveEffect: true } }
    journal.set(entry, { isInFlight: undefined, ...effect })
  }
}

/** Stops a step until an operator continues it, unless it has a `failure` on which the run can act. */
export function halt(journal: Journal, entry: Entry, nowMs: number, error: string): void {
  const { failures = 0, sinceMs = nowMs, retriedMs = 0 } = entry.setback ?? {}
  const setback = { error, failures: failures + 1, sinceMs, retriedMs }
  journal.notices.push({
    change: 'step-failed',
    entry: journal.set(entry, { setback }),
    detail: error,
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
    const error = `${entry.target} succeeded, but its compensation found nothing to undo. ${cause}. Undo the call by hand`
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
  { request, isCompensation, atMs, durationMs, jitter }: EndedAction,
  { error: cause, isFailure, mayHaveEffect, isHandover }: Extract<StepOutcome, { kind: 'error' }>,
): void {
  const effect = isCompensation
    ? { compensating: { ...before.compensating, mayHaveEffect } }
    : { mayHaveEffect }
  const entry: Entry = { ...before, ...(mayHaveEffect && effect) }
  if (journal.header.pivot === 'sent' && entry.mayHaveEffect !== true)
    journal.setHeader({ pivot: undefined })
  if (isHandover === true) return void journal.set(entry)
  const { failures = 0, sinceMs = atMs, retriedMs = 0 } = entry.setback ?? {}
  const next = afterError(
    {
      retry: { ...request.retry, maxAttempts: Infinity },
      failures,
      retryingMs: atMs - sinceMs,
      retriedMs: entry.setback === undefined ? 0 : retriedMs + durationMs,
      jitter,
    },
    cause,
    isFailure,
  )
  const { error = '', due: { inMs = 0 } = {} } = next
  const count = failures + Number(isFailure)
  const isForward = entry.compensating === undefined && entry.name !== ON_COMPENSATED
  const isExhausted = next.status === 'failed' || (isForward && count >= request.retry.maxAttempts)
  // Only the application knows whether its own function may run more often than it has allowed.
  const mayRetry = next.status !== 'failed' && !(isExhausted && entry.kind === 'step')
  const setback = {
    error,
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
  journal.notices.push({ change, entry: changed, detail: error })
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
