/**
 * Builds the part of a handler's context that every read-write transaction has: `tx`, `emit` and
 * `principal`.
 */
import { confineToTenant } from '../auth/index.ts'
import type { ServiceContext } from '../context/index.ts'
import type { Transaction } from '../db/index.ts'
import { createEmitter, type Emitter, type PendingEvent } from '../outbox/index.ts'
import type { Principal } from '../model/index.ts'
import { currentPrincipal } from '../telemetry/index.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /** The run-time form of `TransactionContext`. Spread it into the context of the handler. */
  readonly context: {
    readonly tx: unknown
    readonly emit: Emitter['emit']
    readonly principal: Principal | undefined
  }
  /** Closes the scope after the handler has returned, and returns the events that it emitted. */
  collect(): Promise<readonly PendingEvent[]>
}

/** Opens the scope of one handler invocation. A retried transaction needs a new scope. */
export function openHandlerScope({ service }: ServiceContext, tx: Transaction): HandlerScope {
  const emitter = createEmitter(service.contract)
  const principal = currentPrincipal()
  const executor = confineToTenant(service, tx, principal)
  return {
    context: { tx: service.db.wrapExecutor(executor), emit: emitter.emit, principal },
    collect: () => emitter.collect(),
  }
}
