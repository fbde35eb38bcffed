/**
 * Converts between Kafka's records and Holdfast's messages.
 *
 * @see CloudEvents 1.0.2, Kafka protocol binding, and the Partitioning and Distributed Tracing extensions.
 */
import {
  type BrokerMessage,
  EVENT_MEDIA_TYPE,
  type Message,
  writeTopicEnvelope,
} from '../../events/index.ts'
import { partitionOf } from '../../execution/outbox/index.ts'
import type { Position } from '../../features/kafka/index.ts'
import type { TopicMessage } from '../../model/index.ts'
import type { Topic } from './topics.ts'

/** A record to write. */
export interface OutgoingRecord {
  /** A partition, or the text whose hash selects one. */
  readonly partition: number | string
  readonly key?: string
  readonly value: Uint8Array
  readonly headers: Readonly<Record<string, string>>
}

/** A record that was read. */
export interface IncomingRecord extends TopicMessage {
  /** The position after the record. */
  readonly next: Position
  /** Set if its value and headers were not read. */
  readonly problem?: string
}

/** A record as the consumer loop receives it. */
export interface QueuedRecord extends Omit<BrokerMessage, 'id'> {
  /** The queue within the edge. */
  readonly partition: number
}

const REPLY_TO = 'holdfast-reply-to'

/** Encodes a message of an edge's topic, in structured or batch mode. */
export function toEdgeRecord(
  partition: number,
  { type, body, replyTo }: BrokerMessage,
): OutgoingRecord {
  return {
    partition,
    value: body,
    headers: { 'content-type': type, ...(replyTo === undefined ? {} : { [REPLY_TO]: replyTo }) },
  }
}

/** Encodes an event for other programs, in binary mode. It omits the principal, which is private to the system. */
export function toPublishedRecord(source: string, message: Message): OutgoingRecord {
  const { id, key, traceparent, version = 1 } = message
  return {
    partition: key || id,
    ...(key === '' ? {} : { key }),
    value: Buffer.from(JSON.stringify(message.payload ?? null)),
    headers: {
      'content-type': 'application/json',
      ce_specversion: '1.0',
      ce_id: id,
      ce_source: `/${source}`,
      ce_type: message.event,
      ce_time: message.time,
      ...(key === '' ? {} : { ce_subject: key, ce_partitionkey: key }),
      ...(version === 1 ? {} : { ce_holdfastversion: String(version) }),
      // CloudEvents SDKs read the first header, and OpenTelemetry's Kafka instrumentations the second.
      ...(traceparent === '' ? {} : { ce_traceparent: traceparent, traceparent }),
    },
  }
}

/** Prepares a record for the consumer loop of `target`. `time` is the current time in ISO 8601. */
export function toQueuedRecord(
  topic: Topic,
  record: IncomingRecord,
  target: string,
  time: string,
): QueuedRecord {
  const { topicId, partition, offset, epoch } = record.next
  if (topic.kind === 'external') {
    // A topic that is truncated or created again reuses its offsets for other messages.
    const position = `partition ${partition}, offset ${offset - 1n}, epoch ${epoch}, topic ${topicId}`
    const envelope = writeTopicEnvelope(topic.subscription.event, record, {
      target,
      position,
      time,
      problem: record.problem,
    })
    // The queue depends only on the key, so a parked message blocks its key in every partition.
    return { partition: partitionOf(envelope), type: EVENT_MEDIA_TYPE, body: envelope.body }
  }
  const correlationId = record.headers.get(REPLY_TO)?.toString().split('.').at(-1)
  return {
    partition,
    type: record.headers.get('content-type')?.toString() ?? EVENT_MEDIA_TYPE,
    body: record.value ?? new Uint8Array(),
    // The edge determines the reply topic, so a producer cannot make its consumer write elsewhere.
    ...(correlationId === undefined ? {} : { replyTo: `${topic.edge}.${correlationId}` }),
  }
}
