/**
 * Builds the part of a handler's context that every read-write transaction has.
 */
import { openExecutor } from './application-executor.ts'
import { captureContext, currentPrincipal } from '../telemetry/context.ts'
import { createLogger } from '../telemetry/logger.ts'
import { lazyObject } from '../runtime/lazy.ts'
import type { HandlerEmit } from '../runtime/outbox.ts'
import type { PendingEvent } from '../runtime/pending-event.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { useOf } from '../runtime/use.ts'
import type { WriteScope, WriteScopePart } from '../runtime/handler-hooks.ts'
import type { Transaction } from '../db/database.ts'
import type { Logger } from '../model/logger.ts'
import type { Principal } from '../model/principal.ts'
import type { Use } from '../model/dependency.ts'
import { PendingOperations } from './pending-operations.ts'
import { createSavepointListener, followSavepoints } from './savepoints.ts'

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /**
   * The run-time form of `TransactionContext`, which also has the members that features add. Spread
   * it into the context of the handler.
   */
  readonly context: {
    readonly tx: unknown
    readonly emit: HandlerEmit
    readonly principal: Principal | undefined
    readonly use: Use
    readonly log: Logger
  }
  /**
   * Closes the scope after the handler has returned, and returns the events that it emitted. Inline
   * projections run now, unless the handler's writes will be discarded.
   */
  collect(options?: { readonly isDiscarded: boolean }): Promise<readonly PendingEvent[]>
}

/**
 * Opens the scope of one handler invocation. A retried transaction needs a new scope. Its functions
 * act for the current operation, wherever they are called.
 */
export function openHandlerScope(runtime: Runtime, tx: Transaction): HandlerScope {
  const { work, hooks = [] } = runtime
  const pending = new PendingOperations()
  const bind = captureContext()
  const emitted = runtime.outbox.openScope(runtime, tx, bind)
  const scope: WriteScope = {
    tx,
    bind,
    addEvents: (events) => emitted.addAll(events),
    track: (operation) => pending.track(operation),
  }
  const parts: WriteScopePart[] = []
  for (const each of hooks) if (each.openWriteScope) parts.push(each.openWriteScope(runtime, scope))
  const principal = currentPrincipal()
  const executor = parts.reduce(
    (inner, part) => part.wrapExecutor?.(inner) ?? inner,
    openExecutor(runtime, tx, principal, 'read-write'),
  )
  const mark = (): (() => void) => {
    const marks = [emitted, ...parts].map((each) => each.mark?.())
    return () => marks.forEach((restore) => restore?.())
  }
  tx.client?.onStatement(createSavepointListener(mark))
  const context = {
    tx: tx.client?.tx ?? work.db.wrapExecutor(followSavepoints(executor, mark)),
    emit: emitted.emit,
    principal,
    use: useOf(runtime),
    log: lazyObject(() => bind(createLogger)(runtime)),
  }
  for (const { members } of parts) Object.assign(context, members)
  return {
    context,
    collect: async (options = { isDiscarded: false }) => {
      if (!pending.isEmpty) await pending.settle()
      if (tx.client !== undefined) await tx.client.afterCallback()
      for (const part of parts) if (part.close !== undefined) await part.close(options)
      return emitted.close(options.isDiscarded)
    },
  }
}
