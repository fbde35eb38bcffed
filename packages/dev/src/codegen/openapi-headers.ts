/**
 * Describes the headers that a client has to send back: receipts, and the ID of the last event.
 */
import { findEventDependents, type Operation, type System } from 'holdfast/internal'
import type { JsonObject } from '../map/index.ts'

const schema = { type: 'string' }

const RECEIPTS = {
  name: 'holdfast-receipts',
  in: 'header',
  description:
    'Lets a client see its own writes. Collect the comma-separated entries of this header from all responses, remove those that return with a minus sign, and send the rest, or `none`. Without this header, or if a write is not yet visible, the response has the header `holdfast-degraded`.',
  schema,
}

const LAST_EVENT_ID = {
  name: 'last-event-id',
  in: 'header',
  description: 'The ID of the last event that was received. The stream continues after it.',
  schema,
}

/** Returns the Parameter Objects that apply to an operation. */
export function describeEchoedHeaders(
  { services }: System,
  operation: Operation,
): readonly JsonObject[] {
  if (operation.kind === 'event') return []
  const readsWrites =
    operation.kind === 'query' &&
    operation.freshness === 'read-your-writes' &&
    findEventDependents(services).has(operation.contract)
  return [
    ...(readsWrites ? [RECEIPTS] : []),
    ...(operation.streaming?.kind === 'events' ? [LAST_EVENT_ID] : []),
  ]
}
