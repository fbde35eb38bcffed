/**
 * Fetches the committed records of a partition at a given position.
 *
 * The client's message stream is not used, because it chooses offsets itself, and resets them when
 * they are out of range.
 *
 * Invariants:
 *   L1. A fetch returns the records that directly follow the position, or reports that some are lost.
 *   L2. The position passes transaction markers, aborted records and the gaps that compaction leaves.
 */
import {
  Consumer,
  FetchIsolationLevels,
  IS_CONTROL,
  ListOffsetTimestamps,
  type RecordsBatch,
} from '@platformatic/kafka'
import type { Position } from '../../features/kafka/index.ts'
import { isKafkaError, KafkaClient, type KafkaSettings } from './client.ts'
import type { IncomingRecord } from './records.ts'
import { readMetadata } from './topic-admin.ts'

/** The result of a fetch. `next` is where to continue. */
export type Fetched =
  | {
      readonly kind: 'records'
      readonly records: readonly IncomingRecord[]
      readonly next: Position
    }
  | { readonly kind: 'lost'; readonly reason: string; readonly next: Position }

/** Kafka exceeds this if the first batch is larger. */
const FETCH_BYTES_MAX = 131_072

const FETCH_WAIT_MS = 2_000

/** Reads a topic over its own connections, because a fetch blocks its connection while it waits. */
export class PartitionLog {
  readonly #topic: string
  readonly #client: KafkaClient<Consumer>

  constructor(settings: KafkaSettings, topic: string) {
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
      const { topics } = await consumer.metadata({ topics: [this.#topic] })
      const { id: topicId, partitions } =
        topics.get(this.#topic) ?? (await readMetadata(consumer, this.#topic))
      if (topicId !== from.topicId) return this.#describeLoss(from, topicId)
      const { partition, offset: fetchOffset, epoch: lastFetchedEpoch } = from
      const { leader = -1, leaderEpoch: currentLeaderEpoch = -1 } = partitions[partition] ?? {}
      try {
        const { responses } = await consumer.fetch({
          node: leader,
          maxWaitTime: FETCH_WAIT_MS,
          isolationLevel: FetchIsolationLevels.READ_COMMITTED,
          topics: [
            {
              topicId,
              partitions: [
                {
                  partition,
                  fetchOffset,
                  lastFetchedEpoch,
                  currentLeaderEpoch,
                  partitionMaxBytes: FETCH_BYTES_MAX,
                },
              ],
            },
          ],
        })
        const { records, divergingEpoch } = responses[0]?.partitions[0] ?? {}
        if (divergingEpoch === undefined || divergingEpoch.endOffset < 0n)
          return readBatches(records ?? [], from)
        const offset =
          divergingEpoch.endOffset < fetchOffset ? divergingEpoch.endOffset : fetchOffset
        const reason = `Kafka has lost acknowledged messages from offset ${offset} on, for example in an unclean leader election`
        return { kind: 'lost', reason, next: { ...from, offset, epoch: -1 } }
      } catch (error) {
        if (isKafkaError(error, 'OFFSET_OUT_OF_RANGE')) return this.#describeLoss(from, topicId)
        throw error
      }
    })
  }

  /** Returns the first offset, or the end of the committed records, of each partition. @throws HF_BROKER_* */
  async listOffsets(which: 'earliest' | 'latest'): Promise<readonly bigint[]> {
    const timestamp =
      which === 'earliest' ? ListOffsetTimestamps.EARLIEST : ListOffsetTimestamps.LATEST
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

/** The client has already emptied the batches of aborted transactions. */
function readBatches(batches: readonly RecordsBatch[], from: Position): Fetched {
  const { partition, topicId } = from
  const after = (
    { firstOffset, partitionLeaderEpoch: epoch }: RecordsBatch,
    delta: number,
  ): Position => ({ partition, topicId, epoch, offset: firstOffset + BigInt(delta + 1) })
  const records = batches
    .filter(({ attributes }) => (attributes & IS_CONTROL) === 0)
    .flatMap((batch) =>
      batch.records.map(({ key, value, headers, offsetDelta }) => ({
        key,
        value,
        headers: new Map(headers.map(([name, bytes]) => [String(name), bytes])),
        next: after(batch, offsetDelta),
      })),
    )
    // Kafka returns whole batches, and the first one can begin before the position.
    .filter(({ next }) => next.offset > from.offset)
  const last = batches.at(-1)
  return {
    kind: 'records',
    records,
    next: last === undefined ? from : after(last, last.lastOffsetDelta),
  }
}
