/**
 * The points at which an engine or an extension takes part in running a handler.
 *
 * It adds members such as `workflows` or `streams` to the handler's context. Their public types are declared in
 * `model`, and are checked where a handler is declared.
 */
import type { Transaction } from '../db/database.ts'
import type { Deadline } from '../base/time/deadline.ts'
import type { Principal } from '../model/principal.ts'
import type { HandlerExecutor } from '../model/executor.ts'
import type { Subscription } from '../model/subscription.ts'
import type { BindToContext } from '../telemetry/context.ts'
import type { BufferedEvent } from './pending-event.ts'

/**
 * The hooks of one engine or extension. They run in the order of the extensions, and a later member of a handler's
 * context replaces an earlier one. `Context` is the `Runtime` of the handler, or a service's extension of it.
 */
export interface Hooks<Context> {
  /** Called for each attempt of a handler in a read-write transaction. */
  openWriteScope?(context: Context, scope: WriteScope): WriteScopePart
  /** Returns the members that it adds to the context of a query. */
  openReadScope?(context: Context, tx: Transaction, onIndirectRead: () => void): object
  /** Returns the members that it adds to the context of a prepare phase. */
  openPrepareScope?(context: Context, scope: PrepareScope): object
  /** Wraps the executor of the application's statements, in every context that has one. */
  guardExecutor?(
    executor: HandlerExecutor,
    tx: Transaction,
    access: Access,
    principal: Principal | undefined,
  ): HandlerExecutor
  /** Wraps the transaction of a delivery. It may call `transact` again after a failure. */
  aroundDelivery?<T>(delivery: Delivery, transact: () => Promise<T>): Promise<T>
  /** Runs in the transaction of a subscription, before its handler. */
  beforeEvents?(context: Context, tx: Transaction, events: readonly DeliveredEvent[]): Promise<void>
  /** Runs in the transaction of a subscription, after its handler. */
  afterEvents?(context: Context, tx: Transaction, events: readonly DeliveredEvent[]): Promise<void>
  /** Runs when this process has written to the output of a run, or has ended the run. */
  onRunOutput?(id: string): void
  /** Deletes expired rows. It runs every few minutes, before the inbox is purged. */
  purge?(): Promise<void>
}

/** What a transaction may do. */
export type Access = 'read-only' | 'read-write'

/** One attempt of a handler in a read-write transaction. */
export interface WriteScope {
  readonly tx: Transaction
  /** Emits all of these events, or none. @throws HF_EVENT_INVALID if there would be too many. */
  readonly addEvents: (events: readonly BufferedEvent[]) => void
  /** Makes a function act for the handler's operation, wherever it is called. */
  readonly bind: BindToContext
  /** Makes the transaction wait for an operation, even if the handler does not. */
  readonly track: <T>(operation: Promise<T>) => Promise<T>
}

/** What one engine or extension contributes to a `WriteScope`. */
export interface WriteScopePart {
  readonly members: object
  /** Wraps the executor of the handler's own statements. */
  wrapExecutor?(executor: HandlerExecutor): HandlerExecutor
  /** Runs when the handler creates a savepoint. The result runs if it rolls back to that. */
  mark?(): () => void
  /** Runs after the handler has returned, and before its events are collected. */
  close?(options: { readonly isDiscarded: boolean }): Promise<void>
}

/** One run of a prepare phase. */
export interface PrepareScope {
  readonly abort: { readonly aborted: boolean }
  /** Makes a function act for the handler's operation, wherever it is called. */
  readonly bind: BindToContext
  /** Call it when the handler has learned of work that may have written to any service. */
  readonly onIndirectRead: (() => void) | undefined
}

/** The delivery of one or more events to a subscription. */
export interface Delivery {
  readonly subscription: Subscription
  readonly deadline: Deadline
  /** Aborts when the sender no longer waits. */
  readonly signal: AbortSignal
}

/** A validated event that is not a duplicate. */
export interface DeliveredEvent {
  readonly subscription: Subscription
  /** The payload as parsed by the subscriber's schema. */
  readonly event: unknown
  readonly context: {
    readonly principal?: Principal | undefined
    readonly tenant?: string | undefined
  }
  /** The message as it was delivered. */
  readonly envelope: {
    readonly id: string
    readonly event: string
    readonly key: string
    readonly payload: unknown
    readonly time: string
    readonly version?: number
    readonly streamPosition?: string
  }
}
