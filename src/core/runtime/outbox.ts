/**
 * The outbox as a handler's transaction uses it. `events/outbox/handler-outbox.ts` implements it.
 *
 * A subscription's handler runs in such a transaction, so the events stand above the transactions, which reach the
 * outbox through this interface.
 */
import type { Transaction } from '../db/database.ts'
import type { Event, NamedOperation } from '../model/event.ts'
import type { EmitOptions, EventOptions } from '../model/handler.ts'
import type { BindToContext } from '../telemetry/context.ts'
import type { BufferedEvent, PendingEvent } from './pending-event.ts'

/** The run-time form of one member of `Emit`. */
export type EmitFunction = (payload: unknown, options?: EmitOptions) => void

/** Emits an event of any contract. */
export type EmitAny = (
  event: NamedOperation<Event>,
  payload: unknown,
  options?: EventOptions,
) => void

/** The run-time form of a handler's `emit`, which has a member for each of the worker's own events. */
export type HandlerEmit = EmitAny & Readonly<Record<string, EmitFunction>>

/** The events that one invocation of a handler emits. */
export interface EventScope {
  readonly emit: HandlerEmit
  /** Adds all of these validated events, or none of them. @throws HF_EVENT_INVALID (effect none) */
  addAll(events: readonly BufferedEvent[]): void
  /** Returns a function that undoes all later emissions. */
  mark(): () => void
  /** Writes the events of other contracts, unless they are discarded, and returns the worker's own. */
  close(isDiscarded: boolean): Promise<readonly PendingEvent[]>
}

/** `R` is the runtime, which has this interface as a member. */
export interface OutboxOf<R> {
  openScope(runtime: R, tx: Transaction, bind: BindToContext): EventScope
  /** Adds the insert of the worker's own events to the commit. @throws HF_OUTBOX_FULL, HF_EVENT_INVALID */
  writeWithCommit(runtime: R, tx: Transaction, events: readonly PendingEvent[]): void
}
