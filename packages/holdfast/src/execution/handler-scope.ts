/**
 * Builds the part of a handler's context that every read-write transaction has.
 */
import { confineToTenant } from '../auth/index.ts'
import { currentPrincipal } from '../telemetry/index.ts'
import { NO_SAGAS, type ServiceContext, useOf } from '../context/index.ts'
import type { Transaction } from '../db/index.ts'
import type { Principal, SagaWriter, Use } from '../model/index.ts'
import { PendingOperations } from './pending-operations.ts'
import { createEmitter, type Emitter, type OutboxChange } from '../outbox/index.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /** The run-time form of `TransactionContext`. Spread it into the context of the handler. */
  readonly context: {
    readonly tx: unknown
    readonly emit: Emitter['emit']
    readonly principal: Principal | undefined
    readonly sagas: SagaWriter
    readonly use: Use
  }
  /** Closes the scope after the handler has returned, and returns the events that it emitted. */
  collect(): Promise<readonly OutboxChange[]>
}

/** Opens the scope of one handler invocation. A retried transaction needs a new scope. */
export function openHandlerScope(serviceContext: ServiceContext, tx: Transaction): HandlerScope {
  const { service } = serviceContext
  const pending = new PendingOperations()
  const writer = serviceContext.sagas?.inTransaction(tx) ?? NO_SAGAS
  const sagas: SagaWriter = {
    get: (saga, id) => pending.track(writer.get(saga, id)),
    start: (saga, state) => pending.track(writer.start(saga, state)),
    cancel: (saga, id) => pending.track(writer.cancel(saga, id)),
  }
  const emitter = createEmitter(service.contract, {
    query: (text, params) => tx.frameworkQuery(text, params),
  })
  const principal = currentPrincipal()
  const executor = confineToTenant(service, tx, principal)
  return {
    context: {
      tx: service.db.wrapExecutor(executor),
      emit: emitter.emit,
      principal,
      sagas,
      use: useOf(serviceContext),
    },
    collect: async () => {
      await pending.settle()
      return emitter.collect()
    },
  }
}
