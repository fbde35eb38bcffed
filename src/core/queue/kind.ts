/**
 * What a kind of work, such as jobs, tells the queue.
 */
import type { Code } from '../base/errors/code.ts'
import type { Database } from '../db/database.ts'
import type { QueueLimits, Quota } from '../model/work-queue.ts'

/** The SQL of a field of a claimed item, alone or with the value that it has in most items (`claimed-columns.ts`). */
export type ClaimedColumn = string | readonly [sql: string, usual: null | number | boolean]

/** The SQL that differs between kinds. In each expression, `item` is a row of the table. */
export interface WorkTable {
  /** A table in Holdfast's schema, with `WORK_COLUMNS`, `workTablesSql` and `queueSql`. */
  readonly table: string
  /** Each field besides those of `ClaimedItem`. In their SQL, `ready_at` is when the item became ready. */
  readonly claimedColumns: Readonly<Record<string, ClaimedColumn>>
  /** True while a finished item must be kept although its retention has ended. */
  readonly isNeededSql: string
  /** The assignments that postpone the expiry of such an item. @defaultValue by a day */
  readonly keepSql?: string
  /** Deletes what belongs to an item whose retention has ended. @defaultValue nothing */
  readonly onDeletedSql?: string
  /** Returns a statement that runs with each purge. `addresses` selects the `ctid` of the items that it deletes. */
  readonly onPurgeSql?: (addresses: string) => string
  /** Counts the wakeups that have been sent to an item, for `WorkAttempt.onWakes`. @defaultValue 0 */
  readonly wakesSql?: string
  /** True if it has a table for the leases of locked items (`renewals.ts`). @defaultValue false */
  readonly hasRenewals?: boolean
  /** True if its items can wait in the lines of quotas, and have timers there (`quotas.ts`). @defaultValue false */
  readonly hasQuotaLines?: boolean
  /** True if a poll would have to wait for a lock on another row to end an item's lease. @defaultValue false */
  readonly wouldWaitSql?: string
  /**
   * True if a ready item must have a turn in its lane, false if it needs none, and null if one in another lane may lead
   * to it (`lost-turns.ts`).
   *
   * @defaultValue true
   */
  readonly needsTurnSql?: string
}

/** The items with one name. */
export interface QueueDefinition extends QueueLimits {
  readonly name: string
  /** Items with a higher version are left to other workers. */
  readonly version: number
  /** The targets by which an operator's override can pause or limit this queue. */
  readonly overrideTargets: readonly string[]
  /**
   * The lines of its items, each of which has its own slots.
   *
   * @defaultValue one, which has the queue's name, and shares its slots with the lines of quotas (`quotas.ts`)
   */
  readonly lines?: readonly string[]
  /** Returns the worker's current number of slots for a line. @defaultValue `concurrency.perInstance` */
  readonly countSlots?: (line: string) => number
}

/** A name and the version of it that a worker declares. */
export type DeclaredQueue = Pick<QueueDefinition, 'name' | 'version'>

/** Follows a queue's name in a notification about an item that is due before an idle worker polls again. */
export const DUE_SOON = ' due'

/** Follows a queue's name in a notification that concerns only the items that are running. */
export const WOKEN = ' woken'

/** Knows which items are watched, and tells their watchers. */
export interface WatchedItems {
  has(id: string): boolean
  /** Called when an item's progress has been saved. */
  onChanged(id: string): void
  /** Called when something other than a worker has changed items. */
  onAnyChanged(): void
}

/** A kind of work, as one worker runs it. */
export interface WorkKind<Item extends ClaimedItem> extends WorkTable {
  /** The channel on which other processes announce changes. `worker.ts` describes the payloads. */
  readonly channel: string
  /** The items whose progress someone waits for. @defaultValue none */
  readonly watched?: WatchedItems
  readonly queues: readonly QueueDefinition[]
  /** The most items that the worker runs at once, of all queues together. @defaultValue no limit */
  readonly slots?: number
  createAttempt(item: Item, slot: Slot): WorkAttempt
  /** Called when an attempt has ended, unless its outcome could not be saved. */
  onEnded(item: Item, outcome: Outcome): void
  /** Called for each lease of another claim that this worker has ended. `cause` is a sentence for the log. */
  onLeaseExpired(item: ExpiredItem, cause: string): void
}

/** What an attempt gets from its worker. */
export interface Slot {
  /** A monotonic time just before the claim was sent, so the lease began no earlier. */
  readonly claimedMs: number
  /** Returns true while the attempt should return its item to the queue, if it can do so without losing work. */
  shouldYield(): boolean
  /**
   * Sends an argument for the kind's SQL function `_complete` with the next claim. If it resolves to false, the attempt
   * must complete its item itself.
   */
  complete(json: string): Promise<boolean>
  readonly functions: FunctionHost
  /** Call it with the item's ID after setting `hasNewProgress`. */
  readonly onProgress: (id: string) => void
  /** Renews the lease if that is due. Resolves to true if no other worker can have taken the item. */
  confirmLease(): Promise<boolean>
  /** The permit that the claim has counted, if the item has waited for a quota. Settle it before `started` resolves. */
  readonly permits: Permits | undefined
  /** Asks for permits. @throws HF_DB_*; HF_CONFIG_INVALID if the shards cannot divide the quota */
  takePermits(quota: Quota, request: PermitRequest): Promise<Permits | QuotaUsedUp>
}

/** What a running item needs from a quota. */
export interface PermitRequest {
  readonly wanted: number
  /** False while it has to keep its slot for another step. */
  readonly canWaitInLine: boolean
}

/** What a worker has to know about the application's functions that an attempt calls. */
export interface FunctionHost {
  /** Await its result, if it has one, just before the call of a function (`start-pacer.ts`). */
  admit(): Promise<void> | undefined
  /** Call it with each function, and call `onReturned` once when that has returned or thrown (`pacing.ts`). */
  onCalled(): void
  onReturned(): void
  /** Call it when a function has ignored its signal for too long (`function-runner.ts`). */
  onOverdue(): void
}

/** Allows some attempts of steps to start. */
export interface Permits {
  readonly quota: Quota
  readonly count: number
  /** The monotonic time before which they have to start. */
  readonly untilMs: number
  /** Call it once, when the functions have been called. `count - used` permits are returned. */
  readonly settle: (used: number) => void
}

/** Says that a quota is used up. */
export interface QuotaUsedUp {
  /** The time until it may have room again. */
  readonly waitMs: number
}

/** An item whose lease has expired, with its new status. */
export interface ExpiredItem {
  readonly name: string
  readonly id: string
  readonly status: 'ready' | 'parked' | 'canceled'
}

/** What a limit per key applies to. */
export interface Keyed {
  /** The tenant that enqueued the item, or else the user, or empty. Accounts take turns. */
  readonly account: string
  readonly tenant: string
  readonly key: string
}

/** What a worker needs to know to give an item a slot. */
export interface SlotHolder extends Keyed {
  readonly name: string
  readonly crashes: number
}

/** An item that this process has claimed. `core/queue/tables.ts` describes the columns. */
export interface ClaimedItem extends SlotHolder {
  readonly id: string
  /** The ID of the claim. Only statements that name it can commit for the item. */
  readonly owner: string
  /** Negative if the item belongs to no bucket. */
  readonly bucket: number
  readonly version: number
  readonly failures: number
  /** The database's time at the claim. */
  readonly nowMs: number
  /** The number of this start, counted from 1. */
  readonly attempt: number
  /** How its latest attempt has ended, or null if it has had none. */
  readonly errorCode: Code | null
  /** How long it has been ready. */
  readonly waitedMs: number
  /** The time since the first setback after its last progress, or null if it has had none. */
  readonly retryingMs: number | null
  /** How much of `retry.maxDuration` it has used. */
  readonly retriedMs: number
}

/** Identifies a claim. */
export interface Lease extends Pick<ClaimedItem, 'name' | 'tenant' | 'id' | 'owner' | 'bucket'> {
  /** How long it lasts after each renewal. */
  readonly leaseMs: number
  /** The latest progress as JSON, if the attempt has reported any. */
  readonly progress: string | null
}

/** How an attempt has ended. */
export interface Outcome {
  /** The item's new status, unless the lease was lost. */
  readonly status:
    | 'ready'
    | 'running'
    | 'scheduled'
    | 'parked'
    | 'completed'
    | 'failed'
    | 'canceled'
    | undefined
  /** The time until the timer of a `scheduled` item. By default, it may be due at once. */
  readonly dueInMs?: number
  /** True if it counts against the circuit breaker of its key. */
  readonly isFailure: boolean
  /**
   * True if the attempt has made progress, such as a step of a workflow, which closes that breaker.
   * By default, only a completed item closes it.
   */
  readonly hasAdvanced?: boolean
  /** Set if the item stays `running` for a function that has not stopped (`abandoned-functions.ts`). */
  readonly abandoned?: AbandonedFunction
}

/** A function that has outlasted its attempt. */
export interface AbandonedFunction {
  /** The database of its item. */
  readonly database: Database
  /** Resolves when it has returned or thrown. */
  readonly returned: Promise<unknown>
}

/** One attempt of a claimed item. It fences its own transactions. */
export interface WorkAttempt {
  readonly lease: Lease
  /** Resolves when the application's function has been called, or will not be. */
  readonly started: Promise<void>
  /** True if the progress has changed since the last renewal. */
  hasNewProgress: boolean
  /**
   * Asks the attempt to stop.
   *
   * - `canceled`: the item has been canceled.
   * - `lost`: this claim no longer owns the item.
   * - `unconfirmed`: renewals are failing, and the lease is about to expire. The attempt may still
   *   be able to commit, because in a database outage no other worker can take the item either.
   * - `handover`: another worker should run the item, usually because this one is shutting down.
   */
  interrupt(reason: 'canceled' | 'lost' | 'unconfirmed' | 'handover'): void
  /** If an attempt has this method, the heartbeat calls it every second with the item's `wakesSql`. */
  onWakes?(wakes: number): void
  /** Rejects if the outcome cannot be saved. */
  run(): Promise<Outcome>
}
