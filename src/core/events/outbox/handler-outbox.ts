/**
 * Gives a handler its `emit`, and writes the events in the handler's transaction.
 */
import { assert } from '../../base/errors/assert.ts'
import type { Transaction } from '../../db/database.ts'
import { frameworkExecutor } from '../../db/framework-schema.ts'
import type { EmitOptions } from '../../model/handler.ts'
import { assertNoSurplus } from '../../model/surplus-arguments.ts'
import { lazyFunction } from '../../runtime/lazy.ts'
import type { EmitAny, EventScope, HandlerEmit } from '../../runtime/outbox.ts'
import type { PendingEvent } from '../../runtime/pending-event.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { BindToContext } from '../../telemetry/context.ts'
import { ApplicationOutbox, type CapturedEvent, captureEvent } from './application-outbox.ts'
import { createEmitter, type Emitter } from './emit-buffer.ts'
import { EventList } from './event-list.ts'
import { prepareOutboxWrite } from './writer.ts'

/** The `outbox` of every `Runtime`. */
export const HANDLER_OUTBOX: Runtime['outbox'] = { openScope, writeWithCommit }

function openScope(runtime: Runtime, tx: Transaction, bind: BindToContext): EventScope {
  const { work } = runtime
  const emitter = createEmitter(work.events, work.assertMayEmit)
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
  return {
    emit: lazyFunction(() => bindEmit(bind, emitter.emit, emitAny)),
    addAll: (events) => emitter.addAll(events),
    mark() {
      const marks = [shared?.mark(), emitter.mark()]
      return () => marks.forEach((restore) => restore?.())
    },
    async close(isDiscarded) {
      const captured = isDiscarded ? [] : (shared?.events ?? [])
      shared = undefined
      if (captured.length > 0) {
        const writes = await applicationOutboxOf(runtime).write(frameworkExecutor(tx), captured)
        for (const write of writes) tx.afterCommit(() => write.afterCommit())
      }
      return emitter.collect()
    },
  }
}

function writeWithCommit(runtime: Runtime, tx: Transaction, events: readonly PendingEvent[]): void {
  const write = prepareOutboxWrite(runtime, events)
  if (write.statement !== undefined) tx.beforeCommit(write.statement)
  tx.afterCommit(() => write.afterCommit())
}

function bindEmit(bind: BindToContext, emit: Emitter['emit'], emitAny: EmitAny): HandlerEmit {
  const result = bind(emitAny)
  // An assignment would fail for an event called `name` or `length`.
  for (const [name, emitEvent] of Object.entries(emit))
    Object.defineProperty(result, name, {
      enumerable: true,
      configurable: true,
      value: bind(emitEvent),
    })
  // The loop has added a member for each event.
  return result as HandlerEmit
}

/** By database, because each job can have a context of its own. */
const applicationOutboxes = new WeakMap<object, ApplicationOutbox>()

function applicationOutboxOf(runtime: Runtime): ApplicationOutbox {
  return applicationOutboxes.getOrInsertComputed(
    runtime.database,
    () => new ApplicationOutbox(runtime),
  )
}
