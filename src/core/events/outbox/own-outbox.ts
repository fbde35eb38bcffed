/**
 * Emits the own events of a service in a transaction that the caller begins and commits.
 *
 * Invariants:
 *   events-commit-with-the-caller: An event's outbox rows exist if and only if the caller's transaction commits.
 *   backlog-limits-cover-external-transactions: Backlog limits apply as they do to a handler's events (`backlog.ts`).
 *     The backlog is measured in the caller's transaction about once per second. An emitted event counts until the next
 *     measurement, even if the caller does not commit.
 */
import { Producer } from '../../db/producer.ts'
import type { EmitOptions, EventOptions } from '../../model/handler.ts'
import { producerOf } from '../../model/event-edge.ts'
import type { SqlExecutor } from '../../model/executor.ts'
import type { LogSink } from '../../telemetry/logger.ts'
import type { Tracer } from '../../telemetry/tracer.ts'
import type { World } from '../../base/world/world.ts'
import { BacklogGauge } from './backlog.ts'
import { createEmitter } from './emit-buffer.ts'
import { OUTBOX_CHANNEL, writeEvents } from './writer.ts'
import type { Work } from '../../runtime/work.ts'
import type { Keyring } from '../../encryption/keyring.ts'

/** Describes the result of emitting an event. */
export interface Emitted {
  /**
   * The edges on which the event was dropped because the backlog is full and the contract sets
   * `overflow: 'drop'`.
   */
  readonly dropped: readonly string[]
}

/** Emits one of a service's own events in the caller's transaction. */
export type OwnOutbox = (
  executor: SqlExecutor,
  event: string,
  payload: unknown,
  options?: EventOptions,
) => Promise<Emitted>

/**
 * Creates the outbox for the own events of `work`. Its relay must use the same database, and picks up new events within
 * a second. Create one outbox per database, because the outbox caches the size of the backlog.
 */
export function outboxOf(
  work: Work,
  source: {
    readonly world: Pick<World, 'clock' | 'random'>
    readonly tracer?: Tracer
    readonly logs?: LogSink
    readonly keyring?: Keyring | undefined
  },
): OwnOutbox {
  // A placeholder for the caller's database. The backlog gauge uses only its identity.
  const database = {}
  // Holdfast cannot know whether the caller commits, so it reports no telemetry.
  const context = { ...source, work, database, onTelemetry: () => {}, wake: () => {} }
  const edges = work.eventEdges.filter((edge) => producerOf(edge) === work.name)
  const gauge = new BacklogGauge({ database, clock: source.world.clock }, edges, work.events)
  return async (tx, event, payload, options) => {
    const executor = new Producer(tx, { service: work.name }, OUTBOX_CHANNEL)
    const emitted = createEmitter(work.events, work.assertMayEmit)
    // The emitter checks the options.
    emitted.emit[event]?.(payload, options as EmitOptions | undefined)
    const pendingEvents = await emitted.collect()
    work.receipts?.reportUnawaitable(context, pendingEvents, 'Your own transaction')
    await gauge.measureInTransaction(executor)
    const flushed = await writeEvents(context, executor, pendingEvents)
    flushed.afterCommit()
    return { dropped: flushed.dropped }
  }
}
