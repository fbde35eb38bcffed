/**
 * The events of a system as AsyncAPI 3: what is told, to whom, in which order and how surely.
 *
 * Promise: every event of every own service is one channel with one sender, and every subscription is
 * one receiver. The payload is the CloudEvent that is on the wire, with the event inside.
 *
 * Shapes are written in draft 7 of JSON Schema: AsyncAPI 3 has no other by default.
 *
 * @see https://www.asyncapi.com/docs/reference/specification/v3.0.0
 * @see CloudEvents 1.0.2, JSON event format
 */
import {
  type ContentMode,
  DELIVERIES_MAX,
  DELIVERY_MS_MAX,
  type Operation,
  type System,
  EVENTS_PATH,
} from 'holdfast/internal'
import { embeddedShape, type JsonObject, keyName } from '../map/index.ts'

type Told = Extract<Operation, { readonly kind: 'event' }>

/** The AsyncAPI document of a system. */
export function asyncApiOf(system: System): JsonObject {
  const told = system.services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).filter((each) => each.kind === 'event'),
  )
  const heard = system.services.flatMap(({ name, subscriptions }) =>
    subscriptions.map(({ event }) => {
      const edge = system.eventEdges.find(
        ({ source, target }) => source === event.contract && target === name,
      )
      return [`${name}.hears.${nameOf(event)}`, receiver(event, edge?.mode)] as const
    }),
  )
  return {
    asyncapi: '3.0.0',
    info: { title: system.name, version: 'unversioned' },
    defaultContentType: CLOUD_EVENT,
    channels: Object.fromEntries(told.map((each) => [nameOf(each), channelOf(each)])),
    operations: Object.fromEntries([
      ...told.map((each) => [`${each.contract}.tells.${each.name}`, sender(each)] as const),
      ...heard,
    ]),
    components: {
      messages: Object.fromEntries(told.map((each) => [nameOf(each), messageOf(each)])),
    },
  }
}

const CLOUD_EVENT = 'application/cloudevents+json'

function nameOf({ contract, name }: Pick<Told, 'contract' | 'name'>): string {
  return `${contract}.${name}`
}

function channelOf(event: Told): JsonObject {
  return {
    address: EVENTS_PATH,
    messages: { [event.name]: { $ref: `#/components/messages/${nameOf(event)}` } },
    'x-holdfast-owner': event.contract,
  }
}

function sender(event: Told): JsonObject {
  return {
    action: 'send',
    ...carried(event),
    'x-holdfast-effect': 'leaves with the transaction that it tells of (outbox)',
  }
}

function receiver(event: Told, mode: ContentMode = 'structured'): JsonObject {
  return {
    action: 'receive',
    ...carried(event),
    // The message is described as one value; in binary mode its attributes are headers.
    ...(mode === 'binary' ? { 'x-holdfast-mode': mode } : {}),
    'x-holdfast-delivery': 'at least once',
    'x-holdfast-effect': 'once per subscriber, while the inbox row is kept',
    'x-holdfast-deadline': { deliveryMs: DELIVERY_MS_MAX },
    'x-holdfast-attempts': { max: DELIVERIES_MAX, last: 'dead letter' },
  }
}

function carried(event: Told): JsonObject {
  const channel = `#/channels/${nameOf(event)}`
  return {
    channel: { $ref: channel },
    messages: [{ $ref: `${channel}/messages/${event.name}` }],
    'x-holdfast-order':
      event.key === undefined ? { kept: 'none' } : { kept: 'per key', key: keyName(event.key) },
  }
}

function messageOf(event: Told): JsonObject {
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
        holdfastsince: {
          type: 'string',
          description: 'Until when it had no effect for certain, if it was sent again later.',
        },
        holdfaststamp: { type: 'string', description: 'Hybrid logical clock of the sender.' },
        // The first version goes without saying.
        ...(event.version === 1 ? {} : { holdfastversion: { const: event.version } }),
        datacontenttype: { const: 'application/json' },
        // What was emitted travels; what its schema makes of it, each receiver makes for himself.
        data: embeddedShape(event.payload, 'input', {
          name: `${name}:payload`,
          draft: 'draft-07',
        }),
      },
    },
  }
}
