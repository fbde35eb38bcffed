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
import type { BufferedEvent, PendingEvent } from '../../runtime/pending-event.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { BindToContext } from '../../telemetry/context.ts'
import { ApplicationOutbox, type CapturedEvent, captureEvent } from './application-outbox.ts'
import { createEmitter, type Emitter } from './emit-buffer.ts'
import { EventList } from './event-list.ts'
import { prepareOutboxWrite } from './writer.ts'

/** The `outbox` of every `Runtime`. */
export const HANDLER_OUTBOX: Runtime['outbox'] = {
  openScope: (runtime, tx, bind) => new HandlerEvents(runtime, tx, bind),
  writeWithCommit,
}

/** Every transaction of a handler has one, and most emit nothing. As a class, it allocates no functions for them. */
class HandlerEvents implements EventScope {
  readonly emit: HandlerEmit
  readonly #runtime: Runtime
  readonly #tx: Transaction
  readonly #emitter: Emitter
  /** The events of other contracts, until the scope is closed. */
  #shared: EventList<CapturedEvent> | undefined = new EventList()

  constructor(runtime: Runtime, tx: Transaction, bind: BindToContext) {
    this.#runtime = runtime
    this.#tx = tx
    this.#emitter = createEmitter(runtime.work.events, runtime.work.assertMayEmit)
    this.emit = lazyFunction(() =>
      bindEmit(bind, this.#emitter.emit, (...args) => this.#emitAny(...args)),
    )
  }

  addAll(events: readonly BufferedEvent[]): void {
    this.#emitter.addAll(events)
  }

  mark(): () => void {
    const marks = [this.#shared?.mark(), this.#emitter.mark()]
    return () => marks.forEach((restore) => restore?.())
  }

  close(isDiscarded: boolean): Promise<readonly PendingEvent[]> {
    const captured = isDiscarded ? [] : (this.#shared?.events ?? [])
    this.#shared = undefined
    return captured.length === 0 ? this.#emitter.collect() : this.#writeAndCollect(captured)
  }

  async #writeAndCollect(captured: readonly CapturedEvent[]): Promise<readonly PendingEvent[]> {
    const outbox = applicationOutboxOf(this.#runtime)
    for (const write of await outbox.write(frameworkExecutor(this.#tx), captured))
      this.#tx.afterCommit(() => write.afterCommit())
    return this.#emitter.collect()
  }

  #emitAny(...args: Parameters<EmitAny>): void {
    assertNoSurplus('emit', args.length, 3)
    const [event, payload, options] = args
    assert(this.#shared !== undefined, 'an event must be emitted before its handler returns')
    const { work } = this.#runtime
    const own = event?.contract === work.name ? this.#emitter.emit[event.name] : undefined
    // The emitter checks the options.
    if (own !== undefined) return own(payload, options as EmitOptions | undefined)
    const captured = captureEvent(event, payload, options)
    work.assertMayEmit?.(event)
    this.#shared.addAll([captured])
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
