/**
 * Generates an AsyncAPI 3 document for the events of a system, including their ordering and
 * delivery guarantees.
 *
 * Each event is a channel with one send operation, and each subscription is a receive operation.
 * The payload is the CloudEvent as it is transmitted, with the event in `data`. External services
 * are not included, except for their Kafka topics.
 *
 * Schemas use JSON Schema draft 7, which is the default in AsyncAPI 3.
 *
 * @see https://www.asyncapi.com/docs/reference/specification/v3.0.0
 * @see CloudEvents 1.0.2, JSON event format
 */
import {
  type ContentMode,
  DELIVERY_MS_MAX,
  isForeign,
  type Operation,
  type System,
  EVENTS_PATH,
} from 'holdfast/internal'
import { toEmbeddedSchema, type JsonObject, keyName } from '../map/index.ts'
import { describeTopics } from './asyncapi-topics.ts'

type EventOperation = Extract<Operation, { readonly kind: 'event' }>

/** Generates the AsyncAPI document of a system. */
export function generateAsyncApi(system: System): JsonObject {
  const services = [...system.services, ...system.external.filter(isForeign)]
  const events = services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).filter((each) => each.kind === 'event'),
  )
  const receivers = services.flatMap(({ name, subscriptions }) =>
    subscriptions
      .filter(({ event }) => event.topic === undefined)
      .map(({ event }) => {
        const edge = system.eventEdges.find(
          ({ source, target }) => source === event.contract && target === name,
        )
        return [
          `${name}.receives.${nameOf(event)}`,
          buildReceiveOperation(event, edge?.contentMode),
        ] as const
      }),
  )
  const topics = describeTopics(system)
  return {
    asyncapi: '3.0.0',
    info: { title: system.name, version: 'unversioned' },
    defaultContentType: CLOUD_EVENT,
    channels: {
      ...Object.fromEntries(events.map((each) => [nameOf(each), buildChannel(each)])),
      ...topics.channels,
    },
    operations: Object.fromEntries([
      ...events.map(
        (each) => [`${each.contract}.sends.${each.name}`, buildSendOperation(each)] as const,
      ),
      ...receivers,
      ...Object.entries(topics.operations),
    ]),
    components: {
      messages: Object.fromEntries(events.map((each) => [nameOf(each), buildMessage(each)])),
    },
  }
}

const CLOUD_EVENT = 'application/cloudevents+json'

function nameOf({ contract, name }: Pick<EventOperation, 'contract' | 'name'>): string {
  return `${contract}.${name}`
}

function buildChannel(event: EventOperation): JsonObject {
  return {
    address: EVENTS_PATH,
    messages: { [event.name]: { $ref: `#/components/messages/${nameOf(event)}` } },
    'x-holdfast-owner': event.contract,
  }
}

function buildSendOperation(event: EventOperation): JsonObject {
  return {
    action: 'send',
    ...commonOperationFields(event),
    'x-holdfast-effect': 'published if and only if the emitting transaction commits (outbox)',
  }
}

function buildReceiveOperation(
  event: EventOperation,
  mode: ContentMode = 'structured',
): JsonObject {
  return {
    action: 'receive',
    ...commonOperationFields(event),
    // The message schema describes structured mode. In binary mode, its attributes are sent as
    // headers.
    ...(mode === 'binary' ? { 'x-holdfast-mode': mode } : {}),
    'x-holdfast-delivery': 'at least once',
    'x-holdfast-effect': 'once per subscriber, while the inbox row is retained',
    'x-holdfast-deadline': { deliveryMs: DELIVERY_MS_MAX },
  }
}

function commonOperationFields(event: EventOperation): JsonObject {
  const channel = `#/channels/${nameOf(event)}`
  return {
    channel: { $ref: channel },
    messages: [{ $ref: `${channel}/messages/${event.name}` }],
    'x-holdfast-order':
      event.orderingKey === undefined
        ? { scope: 'none' }
        : { scope: 'per key', key: keyName(event.orderingKey) },
  }
}

function buildMessage(event: EventOperation): JsonObject {
  const name = nameOf(event)
  return {
    name,
    title: name,
    contentType: CLOUD_EVENT,
    payload: {
      type: 'object',
      required: ['specversion', 'id', 'source', 'type', 'time', 'holdfastedge', 'data'],
      properties: {
        specversion: { const: '1.0' },
        id: { type: 'string', description: 'Deduplicated per edge.' },
        source: { const: `/${event.contract}` },
        type: { const: name },
        subject: { type: 'string', description: 'The ordering key, if there is one.' },
        time: { type: 'string', format: 'date-time' },
        traceparent: { type: 'string' },
        holdfastedge: { type: 'string', description: 'The edge, such as `orders>inventory`.' },
        holdfastagefrom: {
          type: 'string',
          description:
            'Set if the event was sent again later. The event is known to have had no effect before this time.',
        },
        holdfasthlc: {
          type: 'string',
          description: 'The hybrid logical clock timestamp of the sender.',
        },
        // Version 1 is the default and is omitted.
        ...(event.version === 1 ? {} : { holdfastversion: { const: event.version } }),
        datacontenttype: { const: 'application/json' },
        // The payload is sent as it was emitted, and each receiver applies the schema's transforms
        // itself.
        data: toEmbeddedSchema(event.payload, 'input', {
          name: `${name}:payload`,
          draft: 'draft-07',
        }),
      },
    },
  }
}
