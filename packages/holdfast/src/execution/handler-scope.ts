/**
 * Builds the part of a handler's context that every read-write transaction has: `tx`, `emit` and
 * `use`.
 */
import { type ServiceContext, useOf } from '../context/index.ts'
import type { Transaction } from '../db/index.ts'
import type { Use } from '../model/index.ts'
import { createEmitter, type Emitter, type PendingEvent } from '../outbox/index.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /** The run-time form of `TransactionContext`. Spread it into the context of the handler. */
  readonly context: { readonly tx: unknown; readonly emit: Emitter['emit']; readonly use: Use }
  /** Closes the scope after the handler has returned, and returns the events that it emitted. */
  collect(): Promise<readonly PendingEvent[]>
}

/** Opens the scope of one handler invocation. A retried transaction needs a new scope. */
export function openHandlerScope(serviceContext: ServiceContext, tx: Transaction): HandlerScope {
  const { service } = serviceContext
  const emitter = createEmitter(service.contract)
  return {
    context: { tx: service.db.wrapExecutor(tx), emit: emitter.emit, use: useOf(serviceContext) },
    collect: () => emitter.collect(),
  }
}
