/**
 * JetStream stream and consumer configuration: each edge has one stream, and each of its partitions
 * has one subject and one consumer.
 *
 * A separate stream gives each edge its own limits, so an unavailable subscriber cannot use up the
 * storage of other edges. Allowing one unacknowledged message per consumer preserves the order of
 * each key, even across redeliveries, while partitions are processed in parallel.
 *
 * Invariants:
 *   L1. `max_ack_pending` is 1, so a partition delivers nothing while its previous message is
 *       unacknowledged.
 *   L2. Existing streams and consumers are verified but never modified. An operator may change the
 *       size limits, but the settings that affect safety must match the declaration.
 */
import {
  AckPolicy,
  type ConsumerConfig,
  DeliverPolicy,
  DiscardPolicy,
  type JetStreamManager,
  RetentionPolicy,
  StorageType,
  type StreamConfig,
} from '@nats-io/jetstream'
import { nanos } from '@nats-io/transport-node'
import { PARTITIONS } from '../../execution/outbox/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { EventEdge } from '../../model/index.ts'
import { streamName } from './names.ts'

/**
 * How long a message may stay unacknowledged before it is redelivered. This is three times the
 * heartbeat interval.
 */
const ACK_WAIT_MS = 15_000

/** The settings shared by all streams of a system. */
export interface StreamSettings {
  readonly acceptDataLoss?: boolean | undefined
  /** The prefix of every stream name. */
  readonly prefix: string
  readonly replicas: number
  readonly messagesMax: number
  readonly bytesMax: number
}

/** The NATS names that belong to one partition. */
export interface PartitionNames {
  readonly stream: string
  readonly subject: string
  readonly consumer: string
}

/** Returns the stream, subject and consumer names of a partition. */
export function partitionNames(
  { prefix }: StreamSettings,
  { edge, partition }: { readonly edge: string; readonly partition: number },
): PartitionNames {
  const stream = streamName(prefix, edge)
  return { stream, subject: `${stream}.${partition}`, consumer: `part-${partition}` }
}

/**
 * Creates or verifies the stream of an edge, and its consumers if `service` is the edge's target. A
 * producer must not be allowed to create consumers, because a push consumer would deliver its
 * messages to a subject of its choice.
 *
 * @throws HF_BROKER_MISCONFIGURED
 */
export async function ensureStream(
  manager: JetStreamManager,
  settings: StreamSettings,
  { name: edge, target }: EventEdge,
  service: string,
): Promise<void> {
  const expected = buildStreamConfig(settings, edge)
  const { config: stream } = await manager.streams.add(expected).catch(async (error: unknown) => {
    // The stream may already exist with different limits. If it does not exist, rethrow the
    // original error.
    const existing = await manager.streams.info(expected.name).catch(() => undefined)
    if (existing === undefined) throw error
    return existing
  })
  verify(`stream ${expected.name}`, stream, expected, VERIFIED_STREAM_SETTINGS)
  if (service !== target) return
  for (let partition = 0; partition < PARTITIONS; partition += 1) {
    const consumer = buildConsumerConfig(settings, { edge, partition })
    const { config } = await manager.consumers.add(expected.name, consumer).catch(async (error) => {
      const name = consumer.durable_name
      const existing = await manager.consumers.info(expected.name, name).catch(() => undefined)
      if (existing === undefined) throw error
      return existing
    })
    const label = `consumer ${consumer.durable_name} of stream ${expected.name}`
    verify(label, config, consumer, VERIFIED_CONSUMER_SETTINGS)
  }
}

function buildStreamConfig(
  settings: StreamSettings,
  edge: string,
): Partial<StreamConfig> & { readonly name: string } {
  const { stream } = partitionNames(settings, { edge, partition: 0 })
  return {
    name: stream,
    subjects: [`${stream}.*`],
    retention: RetentionPolicy.Workqueue,
    storage: StorageType.File,
    num_replicas: settings.replicas,
    discard: DiscardPolicy.New,
    max_msgs: settings.messagesMax,
    max_bytes: settings.bytesMax,
  }
}

/** Returns the consumer configuration for one partition. */
export function buildConsumerConfig(
  settings: StreamSettings,
  partition: { readonly edge: string; readonly partition: number },
): Partial<ConsumerConfig> & { readonly durable_name: string } {
  const { subject, consumer } = partitionNames(settings, partition)
  return {
    durable_name: consumer,
    filter_subject: subject,
    deliver_policy: DeliverPolicy.All,
    ack_policy: AckPolicy.Explicit,
    ack_wait: nanos(ACK_WAIT_MS),
    max_ack_pending: 1,
    max_deliver: -1,
  }
}

/**
 * The settings that must match the declaration. Size limits are omitted because an operator may
 * change them.
 */
const VERIFIED_STREAM_SETTINGS = ['retention', 'storage', 'num_replicas', 'discard'] as const
const VERIFIED_CONSUMER_SETTINGS = [
  'filter_subject',
  'ack_policy',
  'max_ack_pending',
  'max_deliver',
] as const

function verify<Config extends object>(
  label: string,
  existing: Partial<Config>,
  expected: Partial<Config>,
  names: readonly (keyof Config)[],
): void {
  const mismatches = names
    .filter((name) => existing[name] !== expected[name])
    .map((name) => `${String(name)} ${String(existing[name])} instead of ${String(expected[name])}`)
  if (mismatches.length === 0) return
  throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
    detail: `${label} has ${mismatches.join(', ')}`,
    fix: 'Change it with `nats stream edit`, or delete it while it is empty. It is recreated on the next start.',
  })
}
