/**
 * The delivery guarantees of NATS JetStream as Holdfast configures it. They are in a separate
 * module so that the map can show them without the NATS client being installed.
 *
 * Sources: the server's defaults (`sync_interval` is two minutes), and Jepsen's report on NATS
 * 2.12.1, which lost acknowledged messages during power failures.
 */
import type { BrokerGuarantees } from '../../model/index.ts'

/** The server's default maximum message size, in bytes. */
export const MESSAGE_BYTES_DEFAULT = 1_048_576

/** Returns the guarantees of streams with the given number of replicas. */
export function natsGuarantees(replicas: number): BrokerGuarantees {
  const majority = Math.floor(replicas / 2) + 1
  return {
    name: `NATS JetStream R${replicas}`,
    ack: 'broker',
    durability:
      replicas === 1
        ? 'its single server loses power or its disk fails'
        : `${majority} of its ${replicas} servers lose power or their disks fail at the same time`,
    order: 'per key',
    dedupeMs: 0,
    messageBytesMax: MESSAGE_BYTES_DEFAULT,
    notGuaranteed: [
      'An acknowledged message may not be on disk yet. A server syncs every two minutes unless `sync_interval: always` is set.',
      'The broker does not deduplicate messages. The inbox does.',
      'An event that the broker loses is not sent again.',
    ],
  }
}
