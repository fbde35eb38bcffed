/**
 * Encodes and decodes messages as CloudEvents.
 *
 * Holdfast can exchange events with any CloudEvents implementation in structured mode, batch mode
 * or binary mode (`binary-mode.ts`). The edge is an extension attribute, because IDs are
 * deduplicated per edge.
 *
 * Invariants:
 *   envelope-round-trips: `readEnvelope(writeEnvelope(message))` equals the message, except for `attempt`, which is
 *     sent as a header.
 *   envelopes-are-validated-first: Untrusted input is bounded and validated before it reaches a row, a log or a
 *     handler.
 *
 * @see CloudEvents 1.0.2, JSON event format, and the Distributed Tracing extension for
 *   `traceparent`.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { parseJson } from '../../model/serialization/json.ts'
import { toBinaryMode, type CloudEvent, fromBinaryMode } from './binary-mode.ts'
import type { Message } from './message.ts'
import { KEY_LENGTH_MAX } from '../outbox/partition.ts'

/** The media type of one CloudEvent as JSON. */
export const EVENT_MEDIA_TYPE = 'application/cloudevents+json'

/** The media type of several CloudEvents as JSON. */
export const BATCH_MEDIA_TYPE = 'application/cloudevents-batch+json'

/** The maximum number of events in one request. */
const EVENTS_MAX = 1_000

/** A received message. Only the sender knows the attempt number. */
export type Envelope = Omit<Message, 'attempt'>

/** Encodes a message in structured mode. */
export function writeEnvelope(message: Message, source: string): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(toCloudEvent(message, source)))
}

/** Encodes several messages as a batch, preserving their order. */
export function writeEnvelopes(messages: readonly Message[], source: string): Uint8Array {
  return new TextEncoder().encode(
    JSON.stringify(messages.map((message) => toCloudEvent(message, source))),
  )
}

/** Encodes one message in structured mode, or several as a batch. */
export function encodeMessages(
  messages: readonly Message[],
  source: string,
): { readonly type: string; readonly body: Uint8Array } {
  const [first] = messages
  return first !== undefined && messages.length === 1
    ? { type: EVENT_MEDIA_TYPE, body: writeEnvelope(first, source) }
    : { type: BATCH_MEDIA_TYPE, body: writeEnvelopes(messages, source) }
}

/** Encodes a message as the headers and body of a binary-mode request. */
export function writeBinary(message: Message, source: string): ReturnType<typeof toBinaryMode> {
  return toBinaryMode(toCloudEvent(message, source))
}

function toCloudEvent(message: Message, source: string): CloudEvent {
  return {
    specversion: '1.0',
    id: message.id,
    source: `/${source}`,
    type: message.event,
    time: message.time,
    // The specification forbids an empty subject.
    ...(message.key === '' ? {} : { subject: message.key }),
    traceparent: message.traceparent,
    holdfastedge: message.edge,
    ...(message.ageFrom === undefined ? {} : { holdfastagefrom: message.ageFrom }),
    ...(message.hlc === undefined ? {} : { holdfasthlc: message.hlc }),
    ...(message.principal === undefined ? {} : { holdfastprincipal: message.principal }),
    ...(message.tenant === undefined ? {} : { holdfasttenant: message.tenant }),
    ...(message.origins === undefined ? {} : { holdfastorigins: message.origins }),
    ...(message.version === undefined ? {} : { holdfastversion: message.version }),
    ...(message.streamPosition === undefined ? {} : { holdfaststream: message.streamPosition }),
    datacontenttype: 'application/json',
    data: message.payload ?? null,
  }
}

/**
 * Decodes a message in structured mode.
 *
 * @throws HF_REQUEST_MALFORMED (effect none), naming every invalid attribute.
 */
export function readEnvelope(bytes: Uint8Array): Envelope {
  return parseEnvelope(parseJson(bytes, { envelopeDepth: 1 }))
}

/**
 * Decodes a binary-mode request.
 *
 * @throws HF_REQUEST_MALFORMED (effect none), naming every invalid attribute.
 */
export function readBinary(headers: Readonly<Record<string, string>>, bytes: Uint8Array): Envelope {
  return parseEnvelope(fromBinaryMode(headers, bytes))
}

/**
 * Decodes a batch of messages, preserving their order.
 *
 * @throws HF_REQUEST_MALFORMED (effect none) if a message is invalid or the messages belong to
 *   different edges.
 */
export function readEnvelopes(bytes: Uint8Array): readonly Envelope[] {
  const document = parseJson(bytes, { envelopeDepth: 2 })
  if (!Array.isArray(document) || document.length === 0 || document.length > EVENTS_MAX) {
    throw createMalformedError([`the body is not an array of 1 to ${EVENTS_MAX} events`])
  }
  const envelopes = document.map(parseEnvelope)
  const edges = new Set(envelopes.map(({ edge }) => edge))
  if (edges.size > 1)
    throw createMalformedError([`the batch mixes the edges ${[...edges].join(', ')}`])
  return envelopes
}

type CloudEventAttributes = Readonly<Record<string, unknown>>

function parseEnvelope(document: unknown): Envelope {
  if (typeof document !== 'object' || document === null || Array.isArray(document)) {
    throw createMalformedError(['the body is not a JSON object'])
  }
  // The attributes are validated below, and none has the name of an inherited property.
  const attributes = document as CloudEventAttributes
  const issues: string[] = []
  const readAttribute = (
    name: string,
    { pattern, expected }: AttributeRule,
    defaultValue?: string,
  ): string => {
    const value = attributes[name] ?? defaultValue
    if (typeof value === 'string' && (value === defaultValue || pattern.test(value))) return value
    issues.push(`'${name}' must be ${expected}`)
    return ''
  }
  const envelope = {
    id: readAttribute('id', ID),
    edge: readAttribute('holdfastedge', EDGE),
    event: readAttribute('type', TYPE),
    key: readAttribute('subject', SUBJECT, ''),
    payload: attributes['data'] ?? null,
    time: readAttribute('time', TIME, ''),
    traceparent: readAttribute('traceparent', TRACEPARENT, ''),
    ...('holdfastagefrom' in attributes ? { ageFrom: readAttribute('holdfastagefrom', TIME) } : {}),
    ...('holdfasthlc' in attributes ? { hlc: readAttribute('holdfasthlc', HLC) } : {}),
    ...('holdfastprincipal' in attributes
      ? { principal: readAttribute('holdfastprincipal', PRINCIPAL) }
      : {}),
    ...('holdfasttenant' in attributes ? { tenant: readAttribute('holdfasttenant', TENANT) } : {}),
    ...('holdfastorigins' in attributes
      ? { origins: readAttribute('holdfastorigins', ORIGINS) }
      : {}),
    ...('holdfastversion' in attributes ? { version: readPayloadVersion(attributes, issues) } : {}),
    ...('holdfaststream' in attributes
      ? { streamPosition: readAttribute('holdfaststream', STREAM_POSITION) }
      : {}),
  }
  readAttribute('specversion', SPEC_VERSION)
  if (issues.length > 0) throw createMalformedError(issues)
  return envelope
}

function readPayloadVersion(attributes: CloudEventAttributes, issues: string[]): number {
  const version = attributes['holdfastversion']
  if (typeof version === 'number' && Number.isInteger(version) && version >= 1) return version
  issues.push("'holdfastversion' must be a positive integer")
  return 1
}

interface AttributeRule {
  readonly pattern: RegExp
  readonly expected: string
}

const ID: AttributeRule = {
  pattern: /^[\x21-\x7e]{1,255}$/,
  expected: '1 to 255 visible ASCII characters',
}
const EDGE: AttributeRule = {
  pattern: /^\w{1,63}>\w{1,63}$/,
  expected: "an edge, such as 'orders>inventory'",
}
const TYPE: AttributeRule = {
  pattern: /^\w{1,63}\.\w{1,63}$/,
  expected: "an event, such as 'orders.placed'",
}
const SUBJECT: AttributeRule = {
  pattern: new RegExp(`^[^]{1,${KEY_LENGTH_MAX}}$`),
  expected: `1 to ${KEY_LENGTH_MAX} characters, or absent`,
}
const TIME: AttributeRule = {
  pattern: /^\d{4}-\d\d-\d\dT[\d:.Z+-]{1,30}$/,
  expected: 'an RFC 3339 timestamp',
}
const TRACEPARENT: AttributeRule = { pattern: /^[0-9a-f-]{55,100}$/, expected: 'a W3C traceparent' }
const HLC: AttributeRule = { pattern: /^[0-9a-f]{16}$/, expected: '16 hexadecimal digits' }
const PRINCIPAL: AttributeRule = { pattern: /^[\w-]{1,4096}$/, expected: 'JSON in base64url' }
const TENANT: AttributeRule = { pattern: /^[^\0]{1,4096}$/, expected: '1 to 4096 characters' }
const ORIGINS: AttributeRule = {
  pattern: /^[\da-f-]{36}( [\da-f-]{36}){0,7}$/,
  expected: '1 to 8 UUIDs with spaces between them',
}
const STREAM_POSITION: AttributeRule = {
  pattern: /^\d{1,10}(:[\x21-\x7e]{1,4096})?$/,
  expected: "a version and an optional tenant, such as '7:acme'",
}
const SPEC_VERSION: AttributeRule = { pattern: /^1\.0$/, expected: "'1.0'" }

function createMalformedError(issues: readonly string[]): HoldfastError {
  return new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `invalid CloudEvent: ${issues.join('; ')}`,
    fix: `Send one CloudEvent 1.0 with \`content-type: ${EVENT_MEDIA_TYPE}\`.`,
  })
}
