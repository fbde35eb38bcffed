/**
 * Carries a message of another program's topic in an envelope, and decodes it for its handler.
 *
 * The envelope holds the original bytes, and each attempt decodes them again. A dead letter can
 * therefore be redriven after its decoder or its schema has been corrected.
 *
 * Invariants:
 *   any-message-yields-an-envelope: Any message yields a valid envelope that PostgreSQL can store, whatever its bytes
 *     are.
 *   topic-messages-set-no-metadata: A message cannot set a principal, a clock or a version. Its age counts from when it
 *     may first have been read.
 */
import { isUtf8 } from 'node:buffer'
import { hash } from 'node:crypto'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { KEY_LENGTH_MAX } from '../../core/events/outbox/partition.ts'
import { describeIssues } from '../../core/model/schema.ts'
import type { Event, NamedOperation } from '../../core/model/event.ts'
import type { TopicMessage } from '../../core/model/topic-message.ts'
import { parseJson } from '../../core/model/serialization/json.ts'
import { validate } from '../../core/model/serialization/validate.ts'
import { parseTraceparent } from '../../core/telemetry/trace-context.ts'
import { type Envelope, writeEnvelope } from '../../core/events/envelope/envelope.ts'

/** Text is stored as it is, so that an operator can read a dead letter. */
type StoredBytes = string | { readonly base64: string } | null

interface StoredMessage {
  readonly position: string
  /** Set if the message was not read. It can then only be skipped. */
  readonly problem?: string
  readonly key: StoredBytes
  readonly value: StoredBytes
  readonly headers: readonly (readonly [name: StoredBytes, value: StoredBytes])[]
}

interface Arrival extends Readonly<Record<'target' | 'position' | 'time', string>> {
  readonly problem?: string | undefined
}

/** The only property of a payload that has not been decoded. */
const STORED = '~message'

/** The length of a `traceparent` of version 0. */
const TRACEPARENT_LENGTH = 55

/** Encodes a message as a CloudEvent for `target`. `position` must be unique within the topic. */
export function writeTopicEnvelope(
  event: NamedOperation<Event>,
  { key, value, headers }: TopicMessage,
  { target, position, time, problem }: Arrival,
): { readonly id: string; readonly key: string; readonly body: Uint8Array } {
  const header = (name: string): string | undefined => headers.get(name)?.toString('latin1')
  const traceparent = (header('traceparent') ?? header('ce_traceparent') ?? '').slice(
    0,
    TRACEPARENT_LENGTH,
  )
  const stored: StoredMessage = {
    position,
    ...(problem === undefined ? {} : { problem }),
    key: store(key),
    value: store(value),
    headers: [...headers].map(([name, bytes]) => [store(Buffer.from(name)), store(bytes)]),
  }
  const message = {
    id: toEventId(event, [position]),
    edge: `${event.contract}>${target}`,
    event: `${event.contract}.${event.name}`,
    key: toOrderingKey(event.name, stored.key),
    payload: { [STORED]: stored },
    time,
    traceparent:
      /^[0-9a-f-]{55}$/.test(traceparent) && parseTraceparent(traceparent) ? traceparent : '',
    attempt: 1,
  }
  return { id: message.id, key: message.key, body: writeEnvelope(message, event.contract) }
}

/** True if the envelope is from `writeTopicEnvelope`. A test can also deliver a decoded payload. */
export function isTopicEnvelope({ payload }: Envelope, { topic }: Event): boolean {
  return topic !== undefined && Object.hasOwn(Object(payload), STORED)
}

/**
 * Returns the validated payload, and the envelope with the ID by which it is deduplicated.
 *
 * @throws HF_MESSAGE_INVALID (effect none), or the error of the topic's `decode` or `messageId`.
 */
export async function decodeTopicEnvelope(
  envelope: Envelope,
  declared: NamedOperation<Event>,
): Promise<{ readonly envelope: Envelope; readonly event: unknown }> {
  const stored: StoredMessage = Reflect.get(Object(envelope.payload), STORED)
  const message: TopicMessage = {
    key: restore(stored.key),
    value: restore(stored.value),
    headers: new Map(
      stored.headers.map(([name, bytes]) => [String(restore(name)), restore(bytes)]),
    ),
  }
  const invalid = (problem: string): HoldfastError =>
    new HoldfastError('HF_MESSAGE_INVALID', { detail: `${envelope.event}: ${problem}` })
  if (stored.problem !== undefined)
    throw invalid(`the message at ${stored.position} was not read, because ${stored.problem}`)
  const decodeJson = ({ value }: TopicMessage): unknown => {
    try {
      return value && parseJson(value)
    } catch {
      throw invalid('the value is not JSON that Holdfast accepts')
    }
  }
  const { decode = decodeJson, messageId } = declared.topic ?? {}
  const result = await validate(declared.payload, await decode(message))
  if (result.issues !== undefined)
    throw invalid(
      `${message.value === null ? 'a tombstone: ' : ''}${describeIssues(result.issues)}`,
    )
  if (typeof messageId !== 'function') {
    const [source = '', id] = ['ce_source', 'ce_id'].map((name) =>
      message.headers.get(name)?.toString('latin1'),
    )
    if (!id && messageId === 'ce_id') throw invalid('the message has no header ce_id')
    return {
      envelope: id ? { ...envelope, id: toEventId(declared, ['ce', source, id]) } : envelope,
      event: result.value,
    }
  }
  // The function was declared for this schema's output.
  const id: unknown = messageId(result.value as never, message)
  if (typeof id !== 'string' || id === '')
    throw invalid('`messageId` must return a non-empty string')
  return { envelope: { ...envelope, id: toEventId(declared, ['id', id]) }, event: result.value }
}

function toEventId({ name }: NamedOperation<Event>, parts: readonly string[]): string {
  return hash('sha256', JSON.stringify([name, ...parts])).slice(0, 32)
}

/** The topics of one contract share an edge, but must not block each other's keys. */
function toOrderingKey(event: string, key: StoredBytes): string {
  if (key === null) return ''
  const isUsable = typeof key === 'string' && Buffer.byteLength(event + key) < KEY_LENGTH_MAX
  return `${event}:${isUsable ? key : hash('sha256', JSON.stringify(key))}`
}

function store(bytes: Buffer | null): StoredBytes {
  if (bytes === null) return null
  return isUtf8(bytes) && !bytes.includes(0)
    ? bytes.toString()
    : { base64: bytes.toString('base64') }
}

function restore(stored: StoredBytes): Buffer | null {
  if (stored === null) return null
  return typeof stored === 'string' ? Buffer.from(stored) : Buffer.from(stored.base64, 'base64')
}
