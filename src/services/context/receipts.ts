/**
 * Issues receipts for the events of a transaction that a read-your-writes query may wait for (ADR 0092).
 */
import { readerSuffix, toPlaceholder } from '../../calls/positions/receipts.ts'
import { awaitsEvents } from '../model/read-models.ts'
import type { EventEdge } from '../../core/model/event-edge.ts'
import type { System } from '../model/system.ts'
import { createLogger } from '../../core/telemetry/logger.ts'
import type { PendingEvent } from '../../core/runtime/pending-event.ts'
import type { ServiceContext } from './service-context.ts'
import { inboxId } from '../../core/transaction/inbox-id.ts'
import { createEventId } from '../../core/events/outbox/writer.ts'
import type { Receipts } from '../../core/runtime/work.ts'
import type { World } from '../../core/base/world/world.ts'

/** Returns the receipts of a service, unless no read-your-writes query of the system waits for events. */
export function receiptsOf(system: System, service: string): Receipts | undefined {
  const awaited = listAwaitedEdges(system)
  if (awaited.length === 0) return undefined
  const own = awaited.filter(({ source }) => source === service)
  const reported = new Set<string>()
  return {
    issue: (world, emitted) => issueReceipts(own, world, emitted),
    reportUnawaitable(logSource, emitted, emitter) {
      for (const { source, target, events } of own)
        for (const { event } of emitted) {
          if (!events.includes(event)) continue
          const message = `${emitter} emits ${source}.${event}, and the read-your-writes queries of ${target} cannot wait for that. If users must see its effect at once, let ${target} subscribe to the event of their command`
          if (!reported.has(message)) createLogger(logSource).warn(message)
          reported.add(message)
        }
    },
  }
}

function issueReceipts(
  awaited: readonly EventEdge[],
  world: Pick<World, 'clock' | 'random'>,
  emitted: readonly PendingEvent[],
): ReturnType<Receipts['issue']> {
  const issued = new Map<string, string>()
  const events = emitted.map((pending) => {
    const { event, key, stored, due } = pending
    // Every event gets its timestamp here, so that the timestamps keep the order of emission.
    const identity = stored ?? createEventId(world)
    for (const edge of due === undefined ? awaited : []) {
      if (!edge.events.includes(event)) continue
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
  return listAwaitedEdges(system)
    .filter(({ source }) => source === service.name)
    .map((edge) => toPlaceholder(receiptOf(edge, createEventId(world).id)))
}

function receiptOf({ name, target }: EventEdge, eventId: string): string {
  return inboxId(`event:${name}`, eventId) + readerSuffix(target)
}

function listAwaitedEdges(system: System): readonly EventEdge[] {
  const readers = new Set(system.services.filter(awaitsEvents).map(({ name }) => name))
  return system.eventEdges.filter(({ target, local }) => readers.has(target) && local === undefined)
}
