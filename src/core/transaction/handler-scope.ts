/**
 * Builds the part of a handler's context that every read-write transaction has.
 */
import { assert } from '../base/errors/assert.ts'
import { openExecutor } from './application-executor.ts'
import { type BindToContext, captureContext, currentPrincipal } from '../telemetry/context.ts'
import { createLogger } from '../telemetry/logger.ts'
import { lazyFunction, lazyObject } from '../runtime/lazy.ts'
import type { PendingEvent } from '../runtime/pending-event.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { useOf } from '../runtime/use.ts'
import type { WriteScope, WriteScopePart } from '../runtime/handler-hooks.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import type { Transaction } from '../db/database.ts'
import type { EmitOptions, EventOptions } from '../model/handler.ts'
import type { Event, NamedOperation } from '../model/event.ts'
import type { Logger } from '../model/logger.ts'
import type { Principal } from '../model/principal.ts'
import type { Use } from '../model/dependency.ts'
import { PendingOperations } from './pending-operations.ts'
import { createSavepointListener, followSavepoints } from './savepoints.ts'
import { ApplicationOutbox, type CapturedEvent, captureEvent } from './outbox/application-outbox.ts'
import { EventList } from './outbox/event-list.ts'
import { createEmitter, type Emitter } from './outbox/emit-buffer.ts'
import { assertNoSurplus } from '../model/surplus-arguments.ts'

type EmitAny = (event: NamedOperation<Event>, payload: unknown, options?: EventOptions) => void

/** The state of one handler invocation in one transaction. */
export interface HandlerScope {
  /**
   * The run-time form of `TransactionContext`, which also has the members that features add. Spread
   * it into the context of the handler.
   */
  readonly context: {
    readonly tx: unknown
    readonly emit: Emitter['emit'] & EmitAny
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
  const emitter = createEmitter(work.events, work.assertMayEmit)
  const scope: WriteScope = {
    tx,
    bind: captureContext(),
    addEvents: (events) => emitter.addAll(events),
    track: (operation) => pending.track(operation),
  }
  const parts: WriteScopePart[] = []
  for (const each of hooks) if (each.openWriteScope) parts.push(each.openWriteScope(runtime, scope))
  const principal = currentPrincipal()
  const executor = parts.reduce(
    (inner, part) => part.wrapExecutor?.(inner) ?? inner,
    openExecutor(runtime, tx, principal, 'read-write'),
  )
  // The events of other contracts, until the scope is closed.
  let shared: EventList<CapturedEvent> | undefined = new EventList()
  const emitAny: EmitAny = (...args) => {
    assertNoSurplus('emit', args.length, 3)
    const [event, payload, options] = args
    assert(shared !== undefined, 'an event must be emitted before its handler returns')
    const own = event?.contract === work.name ? emitter.emit[event.name] : undefined
    // The emitter checks the options.
    if (own !== undefined) return own(payload, options as EmitOptions | undefined)
    const captured = captureEvent(event, payload, options)
    work.assertMayEmit?.(event)
    shared.addAll([captured])
  }
  const mark = (): (() => void) => {
    const marks = [shared, emitter, ...parts].map((each) => each?.mark?.())
    return () => marks.forEach((restore) => restore?.())
  }
  tx.client?.onStatement(createSavepointListener(mark))
  const context = {
    tx: tx.client?.tx ?? work.db.wrapExecutor(followSavepoints(executor, mark)),
    emit: lazyFunction(() => bindEmit(scope.bind, emitter.emit, emitAny)),
    principal,
    use: useOf(runtime),
    log: lazyObject(() => scope.bind(createLogger)(runtime)),
  }
  for (const { members } of parts) Object.assign(context, members)
  return {
    context,
    collect: async (options = { isDiscarded: false }) => {
      if (!pending.isEmpty) await pending.settle()
      if (tx.client !== undefined) await tx.client.afterCallback()
      for (const part of parts) if (part.close !== undefined) await part.close(options)
      const captured = options.isDiscarded ? [] : (shared?.events ?? [])
      shared = undefined
      if (captured.length > 0)
        for (const write of await applicationOutboxOf(runtime).write(
          frameworkExecutor(tx),
          captured,
        ))
          tx.afterCommit(() => write.afterCommit())
      return emitter.collect()
    },
  }
}

function bindEmit(
  bind: BindToContext,
  emit: Emitter['emit'],
  emitAny: EmitAny,
): Emitter['emit'] & EmitAny {
  const result = bind(emitAny)
  // An assignment would fail for an event called `name` or `length`.
  for (const [name, emitEvent] of Object.entries(emit))
    Object.defineProperty(result, name, {
      enumerable: true,
      configurable: true,
      value: bind(emitEvent),
    })
  // The loop has added a member for each event.
  return result as Emitter['emit'] & EmitAny
}

/** By database, because each job can have a context of its own. */
const applicationOutboxes = new WeakMap<object, ApplicationOutbox>()

function applicationOutboxOf(runtime: Runtime): ApplicationOutbox {
  return applicationOutboxes.getOrInsertComputed(
    runtime.database,
    () => new ApplicationOutbox(runtime),
  )
}
