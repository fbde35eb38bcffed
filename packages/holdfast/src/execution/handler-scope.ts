/**
 * Builds the part of a handler's context that every read-write transaction has.
 */
import { confineToTenant } from './auth/index.ts'
import {
  type BindToContext,
  captureContext,
  createLogger,
  currentPrincipal,
} from '../telemetry/index.ts'
import { NO_SAGAS, type ServiceContext, useOf } from './context/index.ts'
import type { Transaction } from '../db/index.ts'
import type {
  Logger,
  Principal,
  ProjectionReader,
  SagaWriter,
  StreamWriter,
  Use,
} from '../model/index.ts'
import { PendingOperations } from './pending-operations.ts'
import { createEmitter, type Emitter, type OutboxChange } from './outbox/index.ts'
import {
  createProjectionReader,
  projectAppended,
} from '../features/event-sourcing/projections/index.ts'
import {
  bindStreamWriter,
  NO_STREAMS,
  reportSavepoints,
  type StreamMethods,
  StreamTransactionWriter,
} from '../features/event-sourcing/streams/index.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /** The run-time form of `TransactionContext`. Spread it into the context of the handler. */
  readonly context: {
    readonly tx: unknown
    readonly emit: Emitter['emit']
    readonly principal: Principal | undefined
    readonly sagas: SagaWriter
    readonly streams: StreamMethods<StreamWriter>
    readonly projections: ProjectionReader
    readonly use: Use
    readonly log: Logger
  }
  /**
   * Closes the scope after the handler has returned, and returns the events that it emitted. Inline
   * projections run now, unless the handler's writes will be discarded.
   */
  collect(options?: { readonly isDiscarded: boolean }): Promise<readonly OutboxChange[]>
}

/**
 * Opens the scope of one handler invocation. A retried transaction needs a new scope. Its functions
 * act for the current operation, wherever they are called.
 */
export function openHandlerScope(serviceContext: ServiceContext, tx: Transaction): HandlerScope {
  const { service } = serviceContext
  const bind = captureContext()
  const pending = new PendingOperations()
  const writer = serviceContext.sagas?.inTransaction(tx) ?? NO_SAGAS
  const sagas: SagaWriter = {
    get: bind((saga, id) => pending.track(writer.get(saga, id))),
    start: bind((saga, state) => pending.track(writer.start(saga, state))),
    cancel: bind((saga, id) => pending.track(writer.cancel(saga, id))),
  }
  const emitter = createEmitter(
    service.contract,
    {
      query: (text, params) => tx.frameworkQuery(text, params),
    },
    service.streams,
  )
  const streams =
    service.streams.length === 0
      ? undefined
      : new StreamTransactionWriter(serviceContext, tx, emitter)
  const principal = currentPrincipal()
  const executor = confineToTenant(service, tx, principal)
  return {
    context: {
      tx: service.db.wrapExecutor(streams ? reportSavepoints(executor, streams) : executor),
      emit: bindEmit(bind, emitter.emit),
      principal,
      sagas,
      streams: streams ? bindStreamWriter(streams, (each) => pending.track(each)) : NO_STREAMS,
      projections: createProjectionReader(service, tx, 'read-write'),
      use: useOf(serviceContext),
      log: createLogger(serviceContext),
    },
    collect: async ({ isDiscarded } = { isDiscarded: false }) => {
      await pending.settle()
      if (streams !== undefined) await streams.close({ isDiscarded })
      if (service.projections.length > 0 && !isDiscarded)
        await projectAppended(serviceContext, tx, streams?.appended ?? [])
      return emitter.collect()
    },
  }
}

function bindEmit(bind: BindToContext, emit: Emitter['emit']): Emitter['emit'] {
  return Object.fromEntries(
    Object.entries(emit).map(([name, emitEvent]) => [
      name,
      Object.assign(bind(emitEvent), { cancel: bind((id: string) => emitEvent.cancel(id)) }),
    ]),
  )
}
