/**
 * What the planner receives and returns.
 */
import type { Code } from '../base/errors/code.ts'
import type { SerializedWork } from '../model/serialization/serialize.ts'
import type { Action } from './outcomes.ts'
import type { PendingEvent } from './pending-events.ts'
import type { Replay, ReplaySource } from './replay.ts'
import type { StoredFailure } from './states.ts'
import type { Quota } from '../model/work-queue.ts'

/** The events and the cancellation that have been sent to a run. */
export interface Inbox {
  /**
   * Counts the run's events, cancellations and ended children. A save compares it with the stored count, and
   * so notices one that has arrived after the inbox was read (saves-notice-wakeups in `store.ts`).
   */
  readonly wakes: number
  readonly cancelReason: string | null
  /** True if the run may undo nothing until its parent allows that (`child-holds.ts`). */
  readonly isOnHold?: boolean
  readonly events: readonly PendingEvent[]
}

/** What the planner needs to know besides the journal. */
export interface Circumstances {
  readonly source: ReplaySource
  readonly inbox: Inbox
  readonly startedAtMs: number
  /**
   * Bounds on the database's current time. A timer starts at `latestMs` and is compared with `earliestMs`, so
   * it cannot end early.
   */
  readonly now: { readonly earliestMs: number; readonly latestMs: number }
  /**
   * True if the plan may start steps. It is false when the worker is about to release the run, because the
   * journal would then record calls as sent that this worker never sends.
   */
  readonly mayStart: boolean
  /** True if the run may keep its slot during a sleep that is shorter than its way through the queue. */
  readonly mayPause?: boolean
  /**
   * True if the plan is saved in the transaction of a step. Such a plan lets no wait time out. An event that
   * arrived meanwhile would make the save fail (`dependsOnEvents`), and so roll back the step.
   */
  readonly isInTransaction: boolean
  /** True for a child whose parent may compensate it after it has completed. */
  readonly mayBeUndone: boolean
  /** How many attempts may start under each quota, by its name. @defaultValue none */
  readonly permits?: ReadonlyMap<string, { readonly count: number }>
  /** The keys of waiting steps whose children are known to have no news, as of `inbox`. */
  readonly quietSteps?: ReadonlySet<string>
  /** If the pivot of a descendant has kept the run from failing, the time at which to propose that again. */
  readonly proposeAtMs?: number | undefined
  /**
   * What has just been read about the descendants of `unreadKeys`: the time of their last payment, or `Infinity` while
   * one is in progress, and when to read it again.
   */
  readonly descendants?: { readonly paidAtMs: number; readonly recheckAtMs: number } | undefined
}

/** What becomes of the run when the journal is saved. */
export type Next =
  /** The worker keeps the run and runs its steps. */
  | { readonly kind: 'continue'; readonly wakeAtMs: number }
  /** The worker releases the run to wait. With `awaitsParent`, it is on hold (`child-holds.ts`). */
  | { readonly kind: 'suspend'; readonly wakeAtMs: number; readonly awaitsParent?: boolean }
  /** The run has work that is due, but returns to the queue first. */
  | { readonly kind: 'yield' }
  /** The run waits in the line of a quota. `sinceMs` is its place there, and it leaves the line at `wakeAtMs`. */
  | {
      readonly kind: 'queue'
      readonly quota: Quota
      readonly sinceMs: number
      readonly wakeAtMs: number
    }
  /** The run cannot continue. Unless it needs an operator, workers try it again, because a deploy can repair it. */
  | {
      readonly kind: 'park'
      readonly reason: string
      readonly code?: Code | undefined
      readonly needsOperator: boolean
    }
  | { readonly kind: 'finish'; readonly result: string }
  | { readonly kind: 'again'; readonly input: SerializedWork; readonly wakeAtMs: number }

/** The result of planning. */
export interface Plan {
  readonly next: Next
  /** The execution of the function that matches the planned journal. The next plan continues it. */
  readonly replay: Replay
  /** The attempts to start: steps and calls, which run concurrently, and at most one transaction. */
  readonly actions: readonly Action[]
  /** The quota of each attempt that would start if it had a permit. */
  readonly wanted: readonly Quota[]
  /** When the first idempotency key that an action repeats may expire, or `Infinity`. */
  readonly startByMs: number
  /**
   * True if the plan lets the run time out, or lets anything overtake an open wait. It must then not be saved
   * if an event has arrived meanwhile.
   */
  readonly dependsOnEvents: boolean
  /** True if the run's timeout has passed while steps were left. */
  readonly isOverdue: boolean
  /**
   * Why a run with descendants should fail. The worker decides that in a transaction which cancels them
   * (possible-pivot-prevents-compensation).
   */
  readonly proposal: StoredFailure | undefined
  /** The deadline that has caused the proposal. */
  readonly missedDeadlineMs: number | undefined
  /** The keys of the steps whose descendants have to be read before a timer can end (timers-wait-for-payments). */
  readonly unreadKeys: readonly string[]
}

/** True if an action runs in a transaction, which also saves the journal. */
export function isTransactional({ request }: Pick<Action, 'request'>): boolean {
  return request.kind !== 'step' && request.kind !== 'call'
}

/** Returns the quota against which an attempt counts, if it has one. */
export function quotaOf({ request }: Pick<Action, 'request'>): Quota | undefined {
  return request.kind === 'step' ? request.quota : undefined
}

/** Counts the attempts under a quota. */
export function countUnder(actions: readonly Action[], { quota }: Quota): number {
  return actions.filter((each) => quotaOf(each)?.quota === quota).length
}
