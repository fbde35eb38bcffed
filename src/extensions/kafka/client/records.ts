/**
 * Converts between Kafka's records and Holdfast's messages.
 *
 * @see CloudEvents 1.0.2, Kafka protocol binding, and the Partitioning and Distributed Tracing extensions.
 */
import type { BrokerMessage } from '../../brokers/queues.ts'
import { EVENT_MEDIA_TYPE } from '../../../core/events/envelope/envelope.ts'
import type { Message } from '../../../core/events/envelope/message.ts'
import { writeTopicEnvelope } from '../../brokers/topic-envelope.ts'
import type { Position } from '../positions.ts'
import type { TopicMessage } from '../../../core/model/topic-message.ts'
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

/** Encodes a message of an edge's topic, in structured or batch mode. */
export function toEdgeRecord(partition: number, { type, body }: BrokerMessage): OutgoingRecord {
  return { partition, value: body, headers: { 'content-type': type } }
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

/** Converts a record to a message for `target`. `time` is the current time in ISO 8601. */
export function toMessage(
  topic: Topic,
  record: IncomingRecord,
  target: string,
  time: string,
): Omit<BrokerMessage, 'id'> {
  const { topicId, partition, offset, epoch } = record.next
  if (topic.kind === 'external') {
    // A topic that is truncated or created again reuses its offsets for other messages.
    const position = `partition ${partition}, offset ${offset - 1n}, epoch ${epoch}, topic ${topicId}`
    const { body } = writeTopicEnvelope(topic.subscription.event, record, {
      target,
      position,
      time,
      problem: record.problem,
    })
    return { type: EVENT_MEDIA_TYPE, body }
  }
  return {
    type: record.headers.get('content-type')?.toString() ?? EVENT_MEDIA_TYPE,
    body: record.value ?? new Uint8Array(),
  }
}
