/**
 * Describes the Kafka topics that a system shares with other programs, for its AsyncAPI document.
 *
 * @see AsyncAPI's Kafka bindings 0.5.0, and the CloudEvents Kafka protocol binding in binary mode
 */
import type { NamedOperation } from 'holdfast'
import { type Event, listPublications, type System } from 'holdfast/internal'
import { type JsonObject, keyName, toEmbeddedSchema } from '../map/index.ts'

const bindingVersion = '0.5.0'

/** Returns a channel for each topic, and an operation for each event that is sent or received on one. */
export function describeTopics({
  services,
}: System): Record<'channels' | 'operations', JsonObject> {
  const uses = services.flatMap(({ name: service, contract, subscriptions }) => [
    ...listPublications(contract).flatMap(({ topic, events }) =>
      events.map((event) => ({
        topic,
        event,
        action: 'send',
        id: `${service}.publishes.${event.name}`,
      })),
    ),
    ...subscriptions.flatMap(({ event }) =>
      event.topic === undefined
        ? []
        : {
            topic: event.topic.name,
            event,
            action: 'receive',
            id: `${service}.receives.${nameOf(event)}`,
          },
    ),
  ])
  const channels = [...Map.groupBy(uses, (each) => each.topic)].map(([topic, all]) => {
    const messages = Object.fromEntries(
      all.map(({ event }) => [nameOf(event), buildMessage(event)]),
    )
    return [
      `topic_${topic}`,
      { address: topic, messages, bindings: { kafka: { topic, bindingVersion } } },
    ] as const
  })
  const operations = uses.map(({ topic, event, action, id }) => {
    const channel = `#/channels/topic_${topic}`
    const messages = [{ $ref: `${channel}/messages/${nameOf(event)}` }]
    return [
      id,
      { action, channel: { $ref: channel }, messages, 'x-holdfast-delivery': 'at least once' },
    ] as const
  })
  return { channels: Object.fromEntries(channels), operations: Object.fromEntries(operations) }
}

function nameOf({ contract, name }: NamedOperation<Event>): string {
  return `${contract}.${name}`
}

function buildMessage(event: NamedOperation<Event>): JsonObject {
  const name = nameOf(event)
  const payload = toEmbeddedSchema(event.payload, 'input', {
    name: `${name}:value`,
    draft: 'draft-07',
  })
  if (event.topic?.decode !== undefined)
    return { name, contentType: 'application/octet-stream', 'x-holdfast-decoded': payload }
  const message = { name, contentType: 'application/json', payload }
  if (event.topic !== undefined) return message
  const key = event.orderingKey && {
    type: 'string',
    description: `The ordering key: ${keyName(event.orderingKey)}.`,
  }
  const required = {
    'content-type': { const: 'application/json' },
    ce_specversion: { const: '1.0' },
    ce_id: {
      type: 'string',
      description: 'The same in every copy of an event. Deduplicate by it.',
    },
    ce_source: { const: `/${event.contract}` },
    ce_type: { const: name },
    ce_time: { type: 'string', format: 'date-time' },
    ...(event.version === 1 ? {} : { ce_holdfastversion: { const: String(event.version) } }),
  }
  const properties = {
    ...required,
    ...(key && { ce_subject: key, ce_partitionkey: key }),
    ce_traceparent: { type: 'string' },
    traceparent: { type: 'string' },
  }
  return {
    ...message,
    headers: { type: 'object', required: Object.keys(required), properties },
    bindings: { kafka: { ...(key && { key }), bindingVersion } },
  }
}
