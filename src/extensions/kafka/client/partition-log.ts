/**
 * Fetches the committed records of a partition at a given position.
 *
 * The client's message stream is not used, because it chooses offsets itself, and resets them when
 * they are out of range.
 *
 * Invariants:
 *   fetches-skip-no-record: A fetch returns the records that directly follow the position, or reports that some are
 *     lost.
 *   position-passes-markers-and-gaps: The position passes transaction markers, aborted records and the gaps that
 *     compaction leaves.
 */
import { Consumer, ListOffsetTimestamps } from '@platformatic/kafka'
import type { Position } from '../positions.ts'
import { isKafkaError, KafkaClient, type ClientSettings } from './client.ts'
import { assertFetchIsSupported, fetchApi, type Fetched, readRecords } from './fetch.ts'
import { readMetadata } from './topic-admin.ts'

/** Kafka exceeds this if the first batch is larger. */
const FETCH_BYTES_MAX = 131_072

const FETCH_WAIT_MS = 2_000

/** Reads a topic over its own connections, because a fetch blocks its connection while it waits. */
export class PartitionLog {
  readonly #topic: string
  readonly #client: KafkaClient<Consumer>
  /** The client that has checked the broker's versions. A failure replaces it, so they are checked again. */
  #checked: Consumer | undefined

  constructor(settings: ClientSettings, topic: string) {
    this.#topic = topic
    // It never joins this group. The client's retries would omit the epoch that detects truncation.
    this.#client = new KafkaClient(
      settings,
      topic,
      (options) => new Consumer({ ...options, groupId: settings.clientId, retries: 0 }),
    )
  }

  /** Waits briefly for records. @throws HF_BROKER_* */
  async fetch(from: Position): Promise<Fetched> {
    return this.#client.run(async (consumer) => {
      if (this.#checked !== consumer) await assertFetchIsSupported(consumer)
      this.#checked = consumer
      const { topics, brokers } = await consumer.metadata({ topics: [this.#topic] })
      const { id: topicId, partitions } =
        topics.get(this.#topic) ?? (await readMetadata(consumer, this.#topic))
      if (topicId !== from.topicId) return this.#describeLoss(from, topicId)
      const { partition, offset: fetchOffset } = from
      const { leader = -1, leaderEpoch = -1 } = partitions[partition] ?? {}
      const broker = brokers.get(leader)
      if (broker === undefined) throw new Error(`partition ${partition} has no leader`)
      const request = { from, leaderEpoch, waitMsMax: FETCH_WAIT_MS, bytesMax: FETCH_BYTES_MAX }
      try {
        const response = await fetchApi.async(await consumer.connections.get(broker), request)
        const { truncatedAt } = response
        if (truncatedAt === undefined) return readRecords(response, from)
        const offset = truncatedAt < fetchOffset ? truncatedAt : fetchOffset
        const reason = `Kafka has lost acknowledged messages from offset ${offset} on, for example in an unclean leader election`
        return { kind: 'lost', reason, next: { ...from, offset, epoch: -1 } }
      } catch (error) {
        if (isKafkaError(error, 'OFFSET_OUT_OF_RANGE')) return this.#describeLoss(from, topicId)
        throw error
      }
    })
  }

  /** Returns the first offset, the end of the committed records, or the first offset from a time in ms, of each partition. @throws HF_BROKER_* */
  async listOffsets(which: 'earliest' | 'latest' | number): Promise<readonly bigint[]> {
    const named = { earliest: ListOffsetTimestamps.EARLIEST, latest: ListOffsetTimestamps.LATEST }
    const timestamp = typeof which === 'number' ? BigInt(which) : named[which]
    return this.#client.run(async (consumer) => {
      await readMetadata(consumer, this.#topic)
      return (
        (await consumer.listOffsets({ topics: [this.#topic], timestamp })).get(this.#topic) ?? []
      )
    })
  }

  /** Returns the current number of partitions. @throws HF_BROKER_* */
  async countPartitions(): Promise<number> {
    return this.#client.run(
      async (consumer) => (await readMetadata(consumer, this.#topic)).partitionsCount,
    )
  }

  async close(): Promise<void> {
    await this.#client.close()
  }

  async #describeLoss(from: Position, topicId: string): Promise<Fetched> {
    const offset = (await this.listOffsets('earliest'))[from.partition] ?? 0n
    const lost = (reason: string): Fetched => ({
      kind: 'lost',
      reason,
      next: { ...from, topicId, offset, epoch: -1 },
    })
    if (topicId !== from.topicId)
      return lost('the topic was deleted and created again, or this is another cluster')
    return offset > from.offset
      ? lost(`the offsets ${from.offset} to ${offset - 1n} were deleted before they were consumed`)
      : lost(`Kafka has lost acknowledged messages, and no longer has the offset ${from.offset}`)
  }
}
