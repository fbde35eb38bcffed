/**
 * The baseline of the `kafka` benchmark: the hand-written outbox of `events`, with a producer and a consumer of
 * `@platformatic/kafka` in between. Partitions are consumed in parallel, and each in order.
 */
import {
  Admin,
  Consumer,
  ProduceAcks,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka'
import type { Transport } from '../events/baseline.ts'

const topic = 'baseline'
const PARTITIONS = 4
const OFFSETS_PER_COMMIT = 100n

/** Returns the transport through the broker at this URL. */
export function kafkaTransport(url: string): Transport {
  const client = { clientId: topic, bootstrapBrokers: [new URL(url).host], retries: 20 }
  return async (consume) => {
    await new Admin(client).createTopics({ topics: [topic], partitions: PARTITIONS, replicas: 1 })
    const consumer = new Consumer({ ...client, groupId: topic, deserializers: stringDeserializers })
    const stream = await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false })
    const lastByPartition = new Map<number, Promise<void>>()
    stream.on('data', (message) => {
      const handle = async (): Promise<void> => {
        await lastByPartition.get(message.partition)
        await consume(message.value)
        if (message.offset % OFFSETS_PER_COMMIT === 0n) await message.commit()
      }
      lastByPartition.set(message.partition, handle())
    })
    const producer = new Producer({ ...client, serializers: stringSerializers })
    return async (orderIds) =>
      producer.send({
        messages: orderIds.map((key) => ({ topic, key, value: key })),
        acks: ProduceAcks.ALL,
      })
  }
}
