/**
 * The delivery guarantees of Kafka as Holdfast configures it. They are in a separate module so that
 * the map can show them without the Kafka client being installed.
 */
import type { BrokerGuarantees } from '../../../core/model/broker-guarantees.ts'

/** Returns the `min.insync.replicas` of a topic with this replication factor. */
export function inSyncReplicasMin(replicas: number): number {
  return Math.min(replicas, 2)
}

/** Returns the guarantees of topics with this replication factor. */
export function kafkaGuarantees(replicas: number): BrokerGuarantees {
  const failure =
    replicas === 1
      ? 'its single replica loses power or its disk'
      : `${inSyncReplicasMin(replicas)} replicas lose power or their disks at the same time`
  return {
    name: `Kafka R${replicas}`,
    ack: 'broker',
    durability: `${failure}, or the consumer falls behind the retention`,
    order: 'per key',
    dedupeMs: 0,
    messageBytesMax: 1_048_576,
    notGuaranteed: [
      'An acknowledged message is on all in-sync replicas, but may not be on their disks yet.',
      'The broker does not deduplicate messages. The inbox does.',
      'An event that the broker loses is not sent again.',
    ],
  }
}
