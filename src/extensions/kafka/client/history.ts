/**
 * Reads the records of a topic that a service has consumed, for a replay.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { BrokerMessage } from '../../brokers/queues.ts'
import type { Position } from '../positions.ts'
import type { ClientSettings } from './client.ts'
import { PartitionLog } from './partition-log.ts'
import { toMessage } from './records.ts'
import type { Topic } from './topics.ts'

/** Selects records by their timestamps, from `fromMs` until before `toMs`. */
export interface HistoryRequest {
  readonly topic: Topic
  readonly consumer: string
  /** How far the consumer has come in each partition. */
  readonly positions: readonly Position[]
  readonly fromMs: number
  readonly toMs: number
  /** The current time in ISO 8601. */
  readonly time: string
}

/**
 * Passes the messages to `onMessages`, in order per partition. Returns false if Kafka may have deleted
 * the first ones of the range.
 *
 * @throws HF_BROKER_*
 */
export async function readHistory(
  settings: ClientSettings,
  { topic, consumer, positions, fromMs, toMs, time }: HistoryRequest,
  onMessages: (messages: readonly Omit<BrokerMessage, 'id'>[]) => Promise<void>,
): Promise<boolean> {
  const log = new PartitionLog(settings, topic.name)
  try {
    const [oldest, starts, ends] = [
      await log.listOffsets('earliest'),
      await log.listOffsets(fromMs),
      await log.listOffsets(toMs),
    ]
    for (const position of positions) {
      // Kafka responds with -1 if it has no record that is this recent.
      const consumed = (offset = -1n): bigint =>
        offset < 0n || offset > position.offset ? position.offset : offset
      const end = consumed(ends[position.partition])
      for (
        let at = { ...position, offset: consumed(starts[position.partition]), epoch: -1 };
        at.offset < end;
      ) {
        const fetched = await log.fetch(at)
        if (fetched.kind === 'lost')
          throw new HoldfastError('HF_BROKER_DATA_LOST', {
            detail: `${topic.name}, partition ${at.partition}: ${fetched.reason}`,
            fix: 'Choose a range without those messages.',
          })
        const records = fetched.records.filter(({ next }) => next.offset <= end)
        await onMessages(records.map((each) => toMessage(topic, each, consumer, time)))
        at = fetched.next
      }
    }
    // A record from before the range shows that retention has not reached it.
    return positions.every(({ partition, offset }) => {
      const [first = 0n, start = -1n] = [oldest[partition], starts[partition]]
      return first === 0n || first < (start < 0n ? offset : start)
    })
  } finally {
    await log.close()
  }
}
