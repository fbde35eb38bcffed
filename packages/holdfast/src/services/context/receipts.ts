/**
 * Issues receipts for the events of a transaction that a read-your-writes query may wait for (ADR 0092).
 */
import { readerSuffix, toPlaceholder } from '../../calls/positions/receipts.ts'
import { awaitsEvents } from '../model/read-models.ts'
import type { EventEdge, System } from '../model/system.ts'
import { createLogger, type LogSource } from '../../core/telemetry/logger.ts'
import type { PendingEvent } from '../../core/runtime/pending-event.ts'
import type { ServiceContext } from './service-context.ts'
import { inboxId } from '../../core/transaction/inbox-id.ts'
import { createEventId } from '../../core/transaction/outbox/writer.ts'

/** Returns the receipts, and the events with the IDs that these name. */
export function issueReceipts(
  { service, system, world }: ServiceContext,
  emitted: readonly PendingEvent[],
): { readonly events: readonly PendingEvent[]; readonly receipts: readonly string[] } {
  const awaited = awaitedEdgesOf(system)
  if (awaited.length === 0) return { events: emitted, receipts: [] }
  const issued = new Map<string, string>()
  const events = emitted.map((pending) => {
    const { event, key, stored, due } = pending
    // Every event gets its timestamp here, so that the timestamps keep the order of emission.
    const identity = stored ?? createEventId(world)
    for (const edge of due === undefined ? awaited : []) {
      if (edge.source !== service.name || !edge.events.includes(event)) continue
      // The last of the events that block each other stands for all of them.
      const isOrdered = key !== '' && !edge.nonBlockingEvents.includes(event)
      issued.set(
        `${edge.name} ${event} ${isOrdered ? key : identity.id}`,
        receiptOf(edge, identity.id),
      )
    }
    return { ...pending, identity }
  })
  return { events, receipts: [...issued.values()] }
}

/** Returns placeholders for a command that has committed, but whose receipts were not stored. */
export function issuePlaceholders({ service, system, world }: ServiceContext): readonly string[] {
  return awaitedEdgesOf(system)
    .filter(({ source }) => source === service.name)
    .map((edge) => toPlaceholder(receiptOf(edge, createEventId(world).id)))
}

/** True if any read-your-writes query of the system waits for events. */
export function usesReceipts(system: System): boolean {
  return awaitedEdgesOf(system).length > 0
}

const reported = new WeakMap<System, Set<string>>()

/** Warns once about each awaited event of a subscription or an application's transaction, for which no caller gets a receipt. */
export function reportUnawaitableEvents(
  context: LogSource & Pick<ServiceContext, 'system'>,
  emitted: readonly PendingEvent[],
  emitter: 'A subscription' | 'Your own transaction' = 'A subscription',
): void {
  const { service, system } = context
  for (const { source, target, events } of emitted.length === 0 ? [] : awaitedEdgesOf(system))
    for (const pending of source === service.name ? emitted : []) {
      if (!events.includes(pending.event)) continue
      const message = `${emitter} emits ${source}.${pending.event}, and the read-your-writes queries of ${target} cannot wait for that. If users must see its effect at once, let ${target} subscribe to the event of their command`
      const known = reported.get(system) ?? new Set()
      if (!known.has(message)) createLogger(context).warn(message)
      reported.set(system, known.add(message))
    }
}

function receiptOf({ name, target }: EventEdge, eventId: string): string {
  return inboxId(`event:${name}`, eventId) + readerSuffix(target)
}

const edgesBySystem = new WeakMap<System, readonly EventEdge[]>()

function awaitedEdgesOf(system: System): readonly EventEdge[] {
  const known = edgesBySystem.get(system)
  if (known !== undefined) return known
  const readers = new Set(system.services.filter(awaitsEvents).map(({ name }) => name))
  const edges = system.eventEdges.filter(
    ({ target, local }) => readers.has(target) && local === undefined,
  )
  edgesBySystem.set(system, edges)
  return edges
}
