/**
 * The states of a run and of its steps, and the table of the transitions between them.
 *
 * A step and its compensation go through the same states, so each is a `Task`. `journal.ts` enforces the table, and
 * `stored-journal.ts` converts the states to JSON. Times are milliseconds since the Unix epoch, by the
 * database's clock.
 */
import type { Code } from '../base/errors/code.ts'
import { STILL_RUNNING } from '../queue/transitions.ts'
import type { AttemptRecord } from '../queue/history.ts'
import type { WorkflowFailure } from '../model/workflows/workflow-client.ts'
import type { StepKind } from '../telemetry/events.ts'

/** A `WorkflowFailure` whose `data` is the text from `encodeResult`. */
export type StoredFailure = WorkflowFailure & { readonly data?: string | undefined }

/** Where the current cycle of a run stands. */
export type Phase =
  /** It goes forward, and can still be compensated unless one of its descendants has a pivot (`tree.ts`). */
  | { readonly state: 'reversible' }
  /** Its first pivot may have taken effect. */
  | { readonly state: 'pivoting' }
  /** A pivot of the run or of a descendant has succeeded, so it only goes forward. */
  | { readonly state: 'committed' }
  | { readonly state: 'compensating'; readonly failure: StoredFailure }
  /**
   * It has ended without completing. `hasUndone` is true if it or a descendant ran a compensation or
   * `onCompensated`.
   */
  | { readonly state: 'ended'; readonly failure: StoredFailure; readonly hasUndone: boolean }

/** Where a step or a compensation stands. */
export type TaskState =
  /** Its next attempt may start. */
  | { readonly state: 'ready' }
  /**
   * An attempt is in flight. A transaction never has this state, because its effects commit with its outcome.
   * `startsOnlyOnce` is true if the attempt has begun with `maxAttempts: 1`.
   */
  | { readonly state: 'running'; readonly startsOnlyOnce: boolean }
  /** It is a sleep or a wait, which ends at `dueAtMs` at the latest. */
  | { readonly state: 'sleeping'; readonly dueAtMs: number }
  /** It waits for its children. `seenWakes` is the run's `wakes` from before it last looked at them. */
  | { readonly state: 'waiting'; readonly seenWakes: number }
  | { readonly state: 'retrying'; readonly setback: Setback & { readonly retryAtMs: number } }
  /** Only an operator can continue it. */
  | { readonly state: 'halted'; readonly setback: Setback }
  /** It is a step that had no outcome when its compensation began. */
  | { readonly state: 'stopped' }
  | (Ending & {
      readonly state: 'succeeded'
      /** The text from `encodeResult`. */
      readonly output: string
      /** True if a call's output is not a valid input of its own schema, which therefore cannot check it. */
      readonly isTransformed?: boolean | undefined
    })
  | (Ending & {
      readonly state: 'failed'
      readonly failure: StoredFailure
      /** The output of a call that was repeated for its compensation, and turned out to have succeeded. */
      readonly lateOutput?: string | undefined
    })

interface Ending {
  readonly endedAtMs: number
  /** True if an operator has recorded the outcome without running anything. */
  readonly isAssumed?: boolean | undefined
}

type Table<State extends string> = Readonly<Record<State, readonly State[]>>

/** The states in which an attempt can leave its task. */
const AFTER_ATTEMPT = ['ready', 'waiting', 'retrying', 'halted', 'succeeded', 'failed'] as const

/** For each state, the other states that can follow it. A repair that runs a step anew replaces its entry instead. */
export const TRANSITIONS: {
  readonly run: Table<Phase['state']>
  readonly task: Table<TaskState['state']>
} = {
  run: {
    reversible: ['pivoting', 'committed', 'compensating'],
    pivoting: ['reversible', 'committed'],
    committed: [],
    // Version 0.2 has left its ended runs as `compensating`. Only a repair leads back to `reversible`.
    compensating: ['ended', 'reversible'],
    ended: ['reversible'],
  },
  task: {
    ready: ['running', 'sleeping', 'stopped', ...AFTER_ATTEMPT],
    running: AFTER_ATTEMPT,
    sleeping: ['succeeded'],
    waiting: ['stopped', ...AFTER_ATTEMPT],
    retrying: ['running', 'stopped', ...AFTER_ATTEMPT],
    halted: ['ready', 'stopped', 'succeeded', 'failed'],
    // A compensation can find that the call has succeeded, or that the children can no longer be stopped.
    stopped: ['succeeded', 'ready', 'failed'],
    succeeded: [],
    // A failure is withdrawn if the run cannot act on it.
    failed: ['ready', 'retrying', 'halted'],
  },
}

/** The failed and delayed attempts of a task. */
export interface Setback {
  readonly error: string
  /** The code of that error, if an attempt has thrown it or was interrupted. */
  readonly code?: Code | undefined
  readonly failures: number
  readonly sinceMs: number
  /** The part of `retry.maxDuration` that has been used. */
  readonly retriedMs: number
  /** When the next attempt is due. Missing if only an operator may start one. */
  readonly retryAtMs?: number | undefined
  /** When the step has failed, if that failure was withdrawn because its outcome is unknown. */
  readonly failedAtMs?: number | undefined
}

/** What the attempts of a task have left behind. It carries over from one state to the next. */
export interface Attempts {
  /**
   * `refused` means that a callee has returned a business error, or that a pivot has reported that it had no
   * effect.
   */
  readonly effect: 'none' | 'possible' | 'refused'
  /** The input of a call as JSON text. It is stored so that every attempt sends the same one. */
  readonly input?: string | undefined
  /** When the first attempt that may have had an effect was sent. */
  readonly sentAtMs?: number | undefined
  /** When the receiver may forget the idempotency key, if that is known. No attempt starts after it. */
  readonly keyExpiresAtMs?: number | undefined
  readonly setback?: Setback | undefined
  /** The unsuccessful attempts. */
  readonly history?: readonly AttemptRecord[] | undefined
}

/** A step or its compensation. */
export type Task = Attempts & TaskState

/** A task that has had no attempt. */
export const NEW_TASK: Task = { state: 'ready', effect: 'none' }

/** Whether the function has received the outcome of a step. */
export type Delivery =
  | { readonly state: 'pending' }
  /** A replay gives the function the outcomes in this `order`. */
  | { readonly state: 'delivered'; readonly order: number }
  /**
   * `Journal.rewind` has withdrawn the delivery, whose `order` this was. A replay need not reach the step. If it
   * `isExpected`, its effect stands, and no step with a new name starts before the function has asked for it again.
   */
  | {
      readonly state: 'detached'
      readonly order?: number | undefined
      readonly isExpected?: boolean | undefined
    }
  /** The step has lost a race and the function has ended, so the outcome is never delivered. */
  | { readonly state: 'dropped' }

/** The state of the pivots of some runs: `sent` while one may have taken effect, and `passed` once that is final. */
export type PivotState = 'sent' | 'passed'

/** The payments of one run (`payments.ts`). Its header has these fields too, for its ancestors. */
export interface Payments {
  readonly isPaying?: boolean | undefined
  /** When the last one without a compensation has succeeded. */
  readonly paidAtMs?: number | undefined
}

/** What a `child` or a `fanOut` has started. */
export interface Children {
  /** The step's key, which each child has in its `parent`. */
  readonly key: string
  readonly started: number
  /** The number of items that could not be started. */
  readonly invalid: number
  /** Why the first of them could not be started. */
  readonly firstProblem?: string | undefined
  /** True once the step has read all of its items. */
  readonly isExhausted: boolean
  /** True if completed workflows among them are compensated with this step. */
  readonly mayUndo: boolean
  /** True if the step has succeeded, and none of those workflows has anything to undo. */
  readonly hasNothingToUndo?: boolean | undefined
  /** A secret in the keys of the children, which would otherwise confirm a guess of their encrypted inputs. */
  readonly salt?: string | undefined
  /** The last item, as JSON text in this version of the child's input. */
  readonly after?: { readonly text: string; readonly version: number } | undefined
  /** The step's `generation` at its last look. A difference means that an operator has retried the step since. */
  readonly generation?: number | undefined
  /** True if a repair has changed an earlier step, whose result the items may depend on. */
  readonly mayHaveNewItems?: boolean | undefined
  /** Set if the step has found a pivot among its descendants. */
  readonly pivot?: PivotState | undefined
  /**
   * Set if the compensation of the step first lets its child workflows stop (`child-holds.ts`). With `stopped`, they
   * have, and have something left to undo. With `lifted`, they may undo it.
   */
  readonly hold?: 'stopping' | 'stopped' | 'lifted' | undefined
  /** True if a child has stopped with an unknown outcome. */
  readonly hasUnknown?: boolean | undefined
  /** True if that child is a job, or a run with an unsettled step (`unsettled-steps.ts`). */
  readonly hasUnsettled?: boolean | undefined
  /** True if a child has completed with an unsettled step. That holds the run only once the child is compensated. */
  readonly hasCompletedUnsettled?: boolean | undefined
  /** When an operator has recorded the outcome of the step. That settles the children that had stopped by then. */
  readonly settledAtMs?: number | undefined
  /** True if that operator has said that a child has taken effect, and no repair has looked at the children since. */
  readonly hasTakenEffect?: boolean | undefined
}

/** What the function has asked for. */
export interface StepIdentity {
  readonly name: string
  readonly kind: StepKind | 'since'
  /** The name of the operation that the step calls, or of the child that it starts. */
  readonly target?: string | undefined
  readonly isPivot?: boolean | undefined
  /** Set if the step can be undone: the operation, or else `'function'`. */
  readonly compensation?: string | undefined
  /** True with `compensate: false`. It counts only if the function no longer asks for the step. */
  readonly mayStand?: boolean | undefined
}

/** One step in the journal. */
export interface Entry extends StepIdentity {
  /** The order in which the steps began. They are compensated in the reverse order. */
  readonly position: number
  readonly startedAtMs: number
  /** A part of the step's idempotency key. It increases when the step has to run anew. */
  readonly generation: number
  readonly step: Task
  /** The compensation, once it has begun. */
  readonly undo?: Task | undefined
  readonly delivery: Delivery
  /** What the function has received as the step's result, if that has a schema. */
  readonly received?: ReceivedRecord | undefined
  readonly children?: Children | undefined
}

/** Returns the task that is in progress: the compensation once it has begun, and otherwise the step. */
export function taskOf({ step, undo }: Entry): Task {
  return undo ?? step
}

/** True if a task has an outcome. */
export function hasEnded(task: Task | undefined): task is Extract<Task, Ending> {
  return task?.state === 'succeeded' || task?.state === 'failed'
}

/** True if an attempt of a step or of its compensation is in flight. */
export function isInFlight(entry: Entry): boolean {
  return taskOf(entry).state === 'running'
}

/** True if the function of a task's attempt in flight is overdue. Its setback then only shows that error. */
export function isOverdue({ state, setback }: Task): boolean {
  return state === 'running' && setback?.error.includes(STILL_RUNNING) === true
}

/** Returns the saved result of a step, if it has one. */
export function savedOutputOf({ step }: Entry): string | undefined {
  if (step.state === 'succeeded') return step.output
  return step.state === 'failed' ? step.lateOutput : undefined
}

/** True if a step may have had an effect that has not been undone. */
export function mayHaveEffect({ step, undo }: Entry): boolean {
  return undo?.state !== 'succeeded' && (step.effect === 'possible' || step.state === 'running')
}

/**
 * True if a compensation has undone a step. That of a step with children counts only if a child has undone
 * something.
 */
export function wasUndone({ undo, children }: Entry): boolean {
  return undo?.state === 'succeeded' && (children === undefined || undo.effect === 'possible')
}

/** True for a pivot that may have taken effect, but has no outcome. */
export function isUnknownPivot(entry: Entry): boolean {
  return entry.isPivot === true && !hasEnded(entry.step) && mayHaveEffect(entry)
}

/**
 * True for a step whose function may have taken effect, and that may not be repeated. Until an operator has recorded
 * its outcome, its run undoes nothing, even if the step has a compensation.
 */
export function awaitsOperator({ kind, step, undo }: Entry): boolean {
  return (
    kind === 'step' &&
    undo === undefined &&
    step.state === 'halted' &&
    step.setback.code === 'HF_OUTCOME_UNKNOWN'
  )
}

/** True if a step has no outcome, and the run needs one. A dropped step needs one only if it cannot be stopped. */
export function needsOutcome(entry: Entry): boolean {
  if (hasEnded(entry.step) || entry.undo !== undefined) return false
  return (
    entry.delivery.state !== 'dropped' ||
    isUnknownPivot(entry) ||
    awaitsOperator(entry) ||
    entry.children?.pivot !== undefined
  )
}

/** Returns the number of the next attempt of a step, or of its compensation once that has begun. */
export function attemptOf(entry: Entry): number {
  const { history, setback } = taskOf(entry)
  // Version 0.2 has counted only failures.
  return 1 + (history?.at(-1)?.attempt ?? setback?.failures ?? 0)
}

/**
 * The text of a `Patch`, by a hash of the stored text and the version (changed-values-are-parsed-afresh). It is empty
 * if nothing differed.
 */
export type ReceivedRecord = Readonly<Record<string, string>>

/** The record of a result that an operator has given. No schema has accepted it yet. */
export const FROM_OPERATOR: ReceivedRecord = { operator: '' }
