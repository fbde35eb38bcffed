/**
 * Issues the receipts of a command. They are stored with its response, so a replay has them too.
 */
import {
  compactReceipts,
  readerSuffix,
  type ReceiptSet,
  toPlaceholder,
} from '../../../db/positions/index.ts'
import type { ServiceContext } from '../../../execution/context/index.ts'
import { type HandlerResult, inboxId } from '../../../execution/index.ts'
import { createEventId } from '../../../execution/outbox/index.ts'
import { awaitsEvents, type EventEdge, type System } from '../../../model/index.ts'
import { storeReceipts } from '../serialize-response.ts'

/** Adds receipts for a result's events, and those from its prepare phase, which a replay skips. */
export function withReceipts(
  { service, system, world }: ServiceContext,
  caller: ReceiptSet,
  result: HandlerResult & { readonly body: string },
): HandlerResult {
  const awaited = awaitedEdgesOf(system)
  const prepared = caller.changes()?.added ?? []
  if (awaited.length + prepared.length === 0) return result
  const issued = new Map<string, string>()
  const events = result.events.map((change) => {
    if (result.isRefused || 'removedFrom' in change) return change
    const { event, key, stored, due } = change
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
    return { ...change, identity }
  })
  const receipts = compactReceipts([...prepared, ...issued.values()])
  return { ...result, events, body: storeReceipts(result, receipts) }
}

/** Returns placeholders for a command that has committed, but whose receipts were not stored. */
export function issuePlaceholders({ service, system, world }: ServiceContext): readonly string[] {
  return awaitedEdgesOf(system)
    .filter(({ source }) => source === service.name)
    .map((edge) => toPlaceholder(receiptOf(edge, createEventId(world).id)))
}

function receiptOf({ name, target }: EventEdge, eventId: string): string {
  return inboxId(`event:${name}`, eventId) + readerSuffix(target)
}

const edgesBySystem = new WeakMap<System, readonly EventEdge[]>()

function awaitedEdgesOf(system: System): readonly EventEdge[] {
  const known = edgesBySystem.get(system)
  if (known !== undefined) return known
  const readers = new Set(system.services.filter(awaitsEvents).map(({ name }) => name))
  const edges = system.eventEdges.filter(({ target }) => readers.has(target))
  edgesBySystem.set(system, edges)
  return edges
}
