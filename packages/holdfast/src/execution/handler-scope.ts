/**
 * Builds the part of a handler's context that every read-write transaction has: `tx` and `emit`.
 */
import type { ServiceContext } from '../context/index.ts'
import type { Transaction } from '../db/index.ts'
import { createEmitter, type Emitter, type OutboxChange } from '../outbox/index.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /** The run-time form of `TransactionContext`. Spread it into the context of the handler. */
  readonly context: { readonly tx: unknown; readonly emit: Emitter['emit'] }
  /** Closes the scope after the handler has returned, and returns the events that it emitted. */
  collect(): Promise<readonly OutboxChange[]>
}

/** Opens the scope of one handler invocation. A retried transaction needs a new scope. */
export function openHandlerScope({ service }: ServiceContext, tx: Transaction): HandlerScope {
  const emitter = createEmitter(service.contract, tx)
  return {
    context: { tx: service.db.wrapExecutor(tx), emit: emitter.emit },
    collect: () => emitter.collect(),
  }
}
