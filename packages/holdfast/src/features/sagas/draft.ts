/**
 * A draft of a saga's next checkpoint, with the changes that the planner and the outcomes of steps
 * share. It does no I/O. If the checkpoint cannot be saved, the draft is discarded.
 */
import { isHoldfastError } from '../../base/errors/index.ts'
import { copyForAttempt } from '../../execution/index.ts'
import type {
  EdgeOperation,
  Principal,
  RetryPolicy,
  Saga,
  SagaAbort,
  SagaFailure,
  StepFunction,
} from '../../model/index.ts'
import type { SagaChange } from '../../telemetry/index.ts'
import { exponentialBackoffMs } from '../../base/async/index.ts'
import {
  byPosition,
  type Progress,
  type StepRecord,
  type StoredSignal,
  STUCK_AFTER_DELAYS,
  timeoutMsOf,
} from './progress.ts'
import { describeError, invalidValue, type State, toStoredText, updateState } from './values.ts'

/** What a draft starts from. */
export interface DraftSource {
  readonly saga: Saga
  readonly id: string
  readonly principal?: Principal | undefined
  readonly progress: Progress
  readonly state: State
  readonly signals: readonly StoredSignal[]
  /** The database's current time lies between these two, so that no timer can end early. */
  readonly now: { readonly earliestMs: number; readonly latestMs: number }
  /** Returns a random number in [0, 1). */
  readonly random: () => number
}

/** Something to report once the draft has been saved. */
export interface Notice {
  readonly change: SagaChange
  readonly step?: string
  readonly detail?: string
}

/** Describes a failed attempt. */
export interface FailedAttempt {
  readonly error: string
  readonly retry: RetryPolicy
  /** The operation that was called, whose key retention bounds the retries. */
  readonly operation?: EdgeOperation | undefined
  readonly retryAfterMs?: number | undefined
  readonly isPermanent?: boolean
}

const FIRST_RETRY_MS = 1_000
const DELAY_MS_FIRST = 100

/** The longest delay until a saga is listed as stuck. It then grows to `retry.maxDelay`. */
const DELAY_MS_MAX = 5_000

const abort = (code: string): SagaAbort => ({ '~abort': code })

/** Returns true if a step's function returned `abort(code)`. */
export function isAbort(value: unknown): value is SagaAbort {
  return typeof value === 'object' && value !== null && '~abort' in value
}

/** Builds the context of a step's function. */
export function stepContext(
  { id, principal, state }: Pick<DraftSource, 'id' | 'principal' | 'state'>,
  item: unknown,
): object {
  return { id, principal, state: copyForAttempt(state.value), item: copyForAttempt(item), abort }
}

/** A mutable copy of a saga's progress. */
export class Draft {
  readonly saga: Saga
  readonly id: string
  readonly progress: Progress & { readonly timeoutMs: number }
  readonly now: DraftSource['now']
  readonly notices: Notice[] = []
  /** The errors that the saga's own functions threw, for the service's log. */
  readonly bugs: { readonly step: string; readonly error: unknown }[] = []
  signals: readonly StoredSignal[]
  state: State
  readonly #source: DraftSource
  readonly #records: Map<string, StepRecord>
  readonly #archivedPaths: ReadonlySet<string>

  constructor(source: DraftSource) {
    this.#source = source
    this.saga = source.saga
    this.id = source.id
    this.now = source.now
    this.signals = source.signals
    this.state = source.state
    // The fields of a record are replaced and never modified, so a shallow copy of each is enough.
    const steps = source.progress.steps.map((record) => ({ ...record }))
    this.progress = {
      ...source.progress,
      steps,
      timeoutMs: timeoutMsOf(source.saga, source.progress),
    }
    this.#records = new Map(steps.map((record) => [record.path, record]))
    const { ended = [], skipped = [] } = source.progress.archive ?? {}
    this.#archivedPaths = new Set([...ended, ...skipped])
  }

  /** True if a step outside of loops, or in their current iterations, has ended and is archived. */
  isArchived(path: string): boolean {
    return this.#archivedPaths.has(path)
  }

  /** Takes back the last archived record that needs a compensation, or notes that none is left. */
  restore(record: StepRecord | undefined): void {
    const { progress } = this
    progress.archive &&= { ...progress.archive, compensateBelow: record?.position ?? 0 }
    if (record === undefined) return
    this.#records.set(record.path, record)
    progress.steps = [...progress.steps, record].toSorted(byPosition)
  }

  find(path: string): StepRecord | undefined {
    return this.#records.get(path)
  }

  /** Returns the record of a step, which is created when the saga first reaches the step. */
  reach(name: string, path: string): StepRecord {
    const known = this.#records.get(path)
    if (known !== undefined) return known
    const record: StepRecord = { path, name, status: 'running', startedAtMs: this.now.earliestMs }
    this.#records.set(path, record)
    this.progress.steps.push(record)
    return record
  }

  /** Makes a step the latest one, and so the first to be compensated. */
  moveToEnd(record: StepRecord): void {
    const { steps } = this.progress
    steps.push(...steps.splice(steps.lastIndexOf(record), 1))
    delete record.position
  }

  /** Calls a function of a step that must not be asynchronous. */
  evaluate(callback: StepFunction, item: unknown, extra: object = {}): unknown {
    const context = stepContext({ ...this.#source, state: this.state }, item)
    // The function was declared for this saga's state and this step.
    const result = callback({ ...context, ...extra } as never)
    if (!(result instanceof Promise)) return result
    result.catch(() => undefined)
    throw invalidValue('only the handlers of local steps can be asynchronous')
  }

  /** Applies the result of a step's function: changed fields, `abort(code)` or nothing. */
  async applyUpdate(record: StepRecord, update: unknown): Promise<void> {
    if (update === undefined) return
    if (!isAbort(update)) {
      this.state = await updateState(this.saga, this.state, update)
      return
    }
    if (this.progress.pivot === 'passed') throw invalidValue('a saga cannot abort after its pivot')
    const code = toStoredText(update['~abort'])
    const message = `Step '${record.path}' aborted the saga: ${code}`
    this.beginCompensation({ reason: 'aborted', step: record.name, code, message })
  }

  /** Ends a step. */
  end(record: StepRecord, status: 'done' | 'skipped' | 'failed', note?: string): void {
    record.status = status
    record.endedAtMs = this.now.earliestMs
    delete record.delays
    if (note !== undefined) record.note = note
    if (status === 'done') this.notices.push({ change: 'step-completed', step: record.path })
  }

  /** Forgets the steps of a finished cycle. The next one overwrites its archived records. */
  beginCycle(): void {
    const { progress } = this
    progress.cycle = { index: (progress.cycle?.index ?? 0) + 1, startedAtMs: this.now.earliestMs }
    progress.steps = []
    delete progress.archive
    delete progress.pivot
    this.#records.clear()
    this.notices.push({ change: 'repeated' })
  }

  /** Decides to compensate. The first failure is the one that is kept. */
  beginCompensation(failure: SagaFailure): void {
    if (this.progress.failure !== undefined) return
    this.progress.failure = failure
    this.notices.push({ change: 'compensating', detail: failure.message })
  }

  /** Decides to compensate because the saga's `timeout` has passed. */
  timeOut(): void {
    const message = `The saga timed out: its \`timeout\` is ${this.progress.timeoutMs} ms`
    this.beginCompensation({ reason: 'timeout', message })
  }

  /** Handles a failure that no retry can fix: compensates, or after the pivot needs an operator. */
  fail(record: StepRecord, failure: SagaFailure): void {
    if (this.progress.pivot === 'passed') {
      this.halt(record, failure.message, failure.reason === 'refused')
      return
    }
    this.end(record, 'failed', failure.message)
    this.beginCompensation({ ...failure, step: record.name })
  }

  /** Stops a step until an operator retries it. */
  halt(record: StepRecord, error: string, isRefused: boolean): void {
    const { count = 0, sinceMs = this.now.earliestMs } = record.failures ?? {}
    record.failures = { count: count + 1, sinceMs, error, ...(isRefused ? { isRefused } : {}) }
    this.notices.push({ change: 'step-failed', step: record.path, detail: error })
  }

  /** Records an error of one of the saga's own functions. Corrected code can continue from it. */
  recordBug(record: StepRecord, retry: RetryPolicy, error: unknown): void {
    this.bugs.push({ step: record.path, error })
    const isPermanent = isHoldfastError(error, 'HF_SAGA_INVALID')
    this.recordFailure(record, { error: describeError(error), retry, isPermanent })
  }

  /** Keeps an event that a wait has failed to consume, and reports the error the first time. */
  skipSignal(record: StepRecord, signal: StoredSignal, error: unknown): void {
    if (signal.isSkipped === true) return
    this.bugs.push({ step: record.path, error })
    this.signals = this.signals.with(this.signals.indexOf(signal), { ...signal, isSkipped: true })
  }

  /** Schedules a step again after an error that says nothing about the step itself. */
  recordDelay(record: StepRecord, retry: RetryPolicy, cause: unknown): void {
    const earlier = record.delays?.count ?? 0
    const maxMs = exponentialBackoffMs(DELAY_MS_MAX, Math.max(0, earlier - STUCK_AFTER_DELAYS))
    const limitMs = exponentialBackoffMs(DELAY_MS_FIRST, earlier, Math.min(maxMs, retry.maxDelayMs))
    const retryAfterMs = isHoldfastError(cause) ? cause.retryAfterMs : undefined
    const error = describeError(cause)
    const retryAtMs = Math.ceil(this.now.latestMs + (retryAfterMs ?? 0) + this.#jitter(limitMs))
    record.delays = { count: earlier + 1, error, retryAtMs }
    this.notices.push({ change: 'step-delayed', step: record.path, detail: error })
  }

  #jitter(limitMs: number): number {
    return (limitMs * (1 + this.#source.random())) / 2
  }

  /** Records a failed attempt, and schedules the next one or gives up. */
  recordFailure(record: StepRecord, attempt: FailedAttempt): void {
    const { error, retry, operation, retryAfterMs = 0 } = attempt
    const { count: earlier = 0, sinceMs = this.now.earliestMs } = record.failures ?? {}
    const count = earlier + 1
    const limitMs = exponentialBackoffMs(FIRST_RETRY_MS, earlier, retry.maxDelayMs)
    // The last attempt is made when `maxDuration` ends.
    const remainingMs = sinceMs + retry.maxDurationMs - this.now.earliestMs
    const delayMs = Math.max(retryAfterMs, Math.min(this.#jitter(limitMs), remainingMs))
    const retryAtMs = Math.ceil(this.now.latestMs + delayMs)
    const { pivot, failure } = this.progress
    const canCompensate = pivot === undefined && failure === undefined
    let limit: string | undefined
    if (canCompensate && count >= retry.maxAttempts) limit = '`retry.maxAttempts`'
    else if (remainingMs <= retryAfterMs) limit = '`retry.maxDuration`'
    else if (isPastRetention(record, operation, retryAtMs)) limit = "the callee's `retention`"
    if (limit !== undefined && canCompensate) {
      const message = `Step '${record.path}' gave up after attempt ${count}: ${error} (limited by ${limit})`
      this.fail(record, { reason: 'failed', message })
    } else if (limit !== undefined) {
      this.halt(record, `${error} (limited by ${limit})`, false)
    } else {
      const permanence = attempt.isPermanent === true ? { isPermanent: true as const } : {}
      record.failures = { count, sinceMs, error, retryAtMs, ...permanence }
      this.notices.push({ change: 'step-failed', step: record.path, detail: error })
    }
  }
}

/** True if the callee may have forgotten the step's key, so that a call could take effect twice. */
export function isPastRetention(
  record: StepRecord,
  reference: EdgeOperation | undefined,
  atMs: number,
): boolean {
  if (reference?.operation.kind !== 'command' || record.mayHaveEffect !== true) return false
  return atMs - (record.firstSentAtMs ?? atMs) >= reference.operation.retentionMs
}
