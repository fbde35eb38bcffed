/**
 * The stored progress of a saga: its state and a record of each step that it has reached. All times
 * are milliseconds since the Unix epoch, by the database's clock.
 *
 * Running sagas outlive releases of Holdfast, so fields can be added but never reinterpreted.
 */
import type { Saga, SagaFailure } from '../../model/index.ts'

/** The progress of one step, or of one iteration of a step in a loop. */
export interface StepRecord {
  /** The step's name, followed by the index of each enclosing loop, such as `reserve[2]`. */
  readonly path: string
  readonly name: string
  status: 'running' | 'done' | 'skipped' | 'failed' | 'compensating' | 'compensated'
  readonly startedAtMs: number
  endedAtMs?: number
  compensatedAtMs?: number
  /** True once the step's condition has held and its timer or items have been set. */
  isEntered?: true
  /** The failed attempts since the step, or its compensation, began. */
  failures?: Failures
  /** Set while something other than the step's own failure holds it back. */
  delays?: Delays
  /** True from before an attempt is sent until its outcome is recorded. */
  isInFlight?: true
  /** True if a call succeeded or had an unknown outcome, or if a local step committed. */
  mayHaveEffect?: true
  /** True if the callee has stored a business error for the call's key and input. */
  wasRefused?: true
  /** True if the callee reported that the call succeeded, so its compensation must undo it. */
  hasSucceeded?: true
  /** True once `onRefused` has run. The step then ends with its declared compensation. */
  isRefusalHandled?: true
  /** When the idempotency key of the call was first used. */
  firstSentAtMs?: number
  /** The input of the call, wrapped because it may be `undefined`. */
  input?: { readonly json?: unknown }
  /** The input of a `{ call, input }` compensation, which is built when the call succeeds. */
  compensationInput?: { readonly json?: unknown }
  /** True if an attempt of the compensation had an unknown outcome. */
  mayBeCompensated?: true
  /** When the idempotency key of the compensation was first used. */
  compensationSentAtMs?: number
  /** Increases when an operator retries a business error, which needs a new idempotency key. */
  generation?: number
  /** When a sleep ends or a wait times out. */
  dueAtMs?: number
  /** The item of the innermost `each` loop around a step that has a compensation. */
  item?: unknown
  /** The items of an `each` loop. */
  items?: readonly unknown[]
  /** The number of finished iterations of a loop. */
  iterations?: number
  /** The jobs or sagas to which the step has given its work. */
  children?: Children
  /** How the step ended, if not simply with success. */
  note?: string
  /** The outcome that an operator has recorded for the step itself. */
  assumedOutcome?: AssumedOutcome
  /** True if an operator has recorded that the compensation succeeded. */
  isCompensationAssumed?: true
  /** Orders the record among the archived ones. Without it, the record follows all that have one. */
  position?: number
}

/** What a step knows about its children (`delegation.ts`). */
export interface Children {
  /** The stored IDs of those whose end it has not counted. A `run` step keeps that of its job. */
  readonly active: readonly string[]
  readonly completed: number
  readonly failed: number
  /** The input of the last child of a `fanOut`. */
  readonly after?: { readonly json: unknown; readonly version: number } | undefined
  /** True once all children have been started. */
  readonly isExhausted?: boolean
  /** True once the compensation has canceled the children, or has started the job that undoes a `run`. */
  readonly isUndoing?: boolean
  /** True if a child has failed the step, so that only an operator's retry runs it again. */
  readonly hasFailed?: boolean
  /** The step waits while the saga's `changes` has this value. */
  readonly seenChanges?: number | undefined
}

/** The outcome that an operator has established for a failing step, outside of Holdfast. */
export type AssumedOutcome = 'succeeded' | 'failed'

/** The consecutive failed attempts of a step. */
export interface Failures {
  readonly count: number
  readonly sinceMs: number
  readonly error: string
  /** The time of the next attempt. If it is absent, the step waits for an operator. */
  readonly retryAtMs?: number
  /** True if repeating the same attempt is unlikely to help. */
  readonly isPermanent?: true
  /** True if the callee has stored a business error for the idempotency key. */
  readonly isRefused?: true
}

/** How often in a row a step was held back, for example by a bulkhead. These are not attempts. */
export interface Delays {
  readonly count: number
  readonly error: string
  readonly retryAtMs: number
}

/** What a saga's row keeps about the records that have moved to `hf.saga_step` (`archive.ts`). */
export interface Archive {
  readonly nextPosition: number
  /** For each step's name, the latest path at which it has started and ended. */
  readonly ended: readonly string[]
  /** For each step's name, the latest path at which it was skipped. */
  readonly skipped: readonly string[]
  /** The archived records that still need a compensation have lower positions. 0 if there are none. */
  readonly compensateBelow: number
}

/** The value of `hf.saga.progress`. */
export interface Progress {
  /** The state as JSON. */
  state: unknown
  /** The version of the state's schema. */
  version: number
  /** The longest `timeout` of the releases that have started or run the saga. */
  timeoutMs?: number
  /** The records that are not archived. Steps that may have had an effect are in the order of their effects. */
  steps: StepRecord[]
  archive?: Archive
  /** Set if the saga has `repeatWhile`. The first cycle has the index 0, and starts with the saga. */
  cycle?: { readonly index: number; readonly startedAtMs?: number }
  /** `'started'` while the pivot may have taken effect. */
  pivot?: 'started' | 'passed'
  /** Set once the saga has decided to compensate. */
  failure?: SagaFailure
}

/** An event that was delivered for a saga and has not been consumed by a step. */
export interface StoredSignal {
  /** Such as `risk.cleared`. */
  readonly event: string
  readonly eventId: string
  readonly version: number
  readonly payload: unknown
  /** The names of the waits that selected the event when it was delivered. */
  readonly waits?: readonly string[]
  readonly receivedAtMs?: number
  /** True if a wait has failed to read or save the event. Corrected code can still consume it. */
  readonly isSkipped?: true
}

/** The path and name under which `onCompensated` is recorded. No step can have this name. */
export const ON_COMPENSATED = '(onCompensated)'

/** The same for `repeatWhile`. */
export const REPEAT_WHILE = '(repeatWhile)'

/** Returns the first index of every path, which gives each cycle its own idempotency keys. */
export function cycleSuffix({ cycle }: Progress): string {
  return cycle === undefined || cycle.index === 0 ? '' : `[${cycle.index}]`
}

/** Returns the timeout of a running saga, which a release can extend but not shorten. */
export function timeoutMsOf(saga: Saga, { timeoutMs = 0 }: Progress): number {
  return Math.max(timeoutMs, saga.timeoutMs)
}

/** Returns the name of the step at a path. */
export function nameInPath(path: string): string {
  return path.replace(/(\[\d+\])+$/, '')
}

/** Returns true if the saga has started a step, in any iteration. */
export function hasStarted({ steps, archive }: Progress, name: string): boolean {
  if (archive?.ended.some((path) => nameInPath(path) === name) === true) return true
  return steps.some((record) => record.name === name && record.status !== 'skipped')
}

/** Orders records as `Progress.steps` does. It needs a stable sort. */
export function byPosition(one: StepRecord, other: StepRecord): number {
  return (one.position ?? Number.MAX_SAFE_INTEGER) - (other.position ?? Number.MAX_SAFE_INTEGER)
}

/** Returns true if the step has not finished in its current direction. */
export function isActive({ status }: StepRecord): boolean {
  return status === 'running' || status === 'compensating'
}

/** Returns true if the step's compensation is in progress, which `onRefused` also causes. */
export function isCompensating({ status, isRefusalHandled }: StepRecord): boolean {
  return status === 'compensating' || (status === 'running' && isRefusalHandled === true)
}

/** A step, or its compensation, whose last attempt has failed or was held back. */
export interface FailingStep {
  readonly path: string
  readonly isCompensation: boolean
  /** The number of consecutive failed attempts. An operator's `retry` resets it. */
  readonly attempts: number
  readonly lastError: string
}

/** Returns true if the step is in progress, and has failed or has been held back. */
export function isFailing(record: StepRecord): boolean {
  return isActive(record) && (record.failures ?? record.delays) !== undefined
}

/** Describes the steps that `isFailing` accepts. */
export function findFailingSteps(records: readonly StepRecord[]): FailingStep[] {
  return records.filter(isFailing).map((record) => ({
    path: record.path,
    isCompensation: isCompensating(record),
    attempts: record.failures?.count ?? 0,
    lastError: (record.delays ?? record.failures)?.error ?? '',
  }))
}

/** Describes a failing step, such as `Step 'charge' has failed 3 times`. */
export function describeFailingStep(step: Omit<FailingStep, 'lastError'>): string {
  const { path, isCompensation, attempts } = step
  const subject = `${isCompensation ? 'The compensation of step' : 'Step'} '${path}'`
  if (attempts === 0) return `${subject} is delayed`
  return `${subject} has failed ${attempts === 1 ? 'once' : `${attempts} times`}`
}

/** The number of failed attempts, about 3 minutes' worth, after which a saga is listed as stuck. */
const STUCK_AFTER_ATTEMPTS = 8

/** The same for delays, after which a step is repeated sooner. */
export const STUCK_AFTER_DELAYS = 50

/** Explains why a saga is stuck, or returns `undefined` if it is not. */
export function findStuckReason({ steps }: Progress): string | undefined {
  for (const record of steps) {
    if (!isFailing(record)) continue
    const { failures, delays, path } = record
    const step = { path, isCompensation: isCompensating(record), attempts: failures?.count ?? 0 }
    if (failures !== undefined && failures.retryAtMs === undefined)
      return `${describeFailingStep(step)} and needs an operator: ${failures.error}`
    if (step.attempts >= STUCK_AFTER_ATTEMPTS || failures?.isPermanent === true)
      return `${describeFailingStep(step)} and is being retried: ${failures?.error}`
    if (delays !== undefined && delays.count >= STUCK_AFTER_DELAYS)
      return `${describeFailingStep(step)} and is being retried: ${delays.error}`
  }
  return undefined
}
