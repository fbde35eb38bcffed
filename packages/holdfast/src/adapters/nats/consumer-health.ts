/**
 * Health checks for JetStream consumers, which detect skipped messages and stalls and recreate the
 * consumer. After a leader change, some server versions skip stored messages and deliver them much
 * later or never.
 *
 * A delivered message stays in the stream until it is acknowledged, so it must be the first
 * remaining message of its partition. Verifying this costs one request per broker message, which
 * holds a whole batch of events.
 *
 * Invariants:
 *   W1. A message is processed only when no earlier message of its partition remains in the stream.
 *   W2. An unhealthy consumer is recreated and starts with the remaining messages. Acknowledged
 *       messages are not redelivered, and unacknowledged ones are.
 *   W3. A replica that has lost messages that the others store does not lead a consumer for long,
 *       because such a consumer sees no pending messages and is recreated.
 *
 * Source: nats-server pull request 6469. The most common cause of skips was diverged replicas,
 * which S5 in `queues.ts` prevents. On 2.9.10, one or two of 12 leader kills caused a skip without
 * S5, and none of 48 did with it. A later run showed some skips again, for unknown reasons.
 *
 * Rejected alternative: include the previous message's ID in each message and query the server only
 * after a gap. Messages with different keys are published concurrently, so one of them could hide a
 * missing one.
 */
import type { ConsumerConfig, JetStreamManager, JsMsg } from '@nats-io/jetstream'
import { sleep, type Timers } from '../../base/world/index.ts'
import { exponentialBackoffMs } from '../../base/async/index.ts'
import type { PartitionNames } from './stream-config.ts'
import { StallDetector } from './stall-detector.ts'

/**
 * A message that another process acknowledged may remain briefly, and a leader that was paused may
 * return stale data. The check is therefore retried up to `max` times, with a delay that starts at
 * `initialDelayMs` and doubles.
 */
const ORDER_CHECK_RETRIES = { max: 10, initialDelayMs: 5 }

/**
 * The maximum number of times a consumer is recreated. Each attempt may be assigned a different
 * leader.
 */
const RECREATE_ATTEMPTS_MAX = 10

/** The part of the JetStream manager that is needed to recreate a consumer. */
interface ConsumerManager {
  readonly consumers: Pick<JetStreamManager['consumers'], 'add' | 'delete'>
  readonly streams: Pick<JetStreamManager['streams'], 'info'>
}

/** The state of one partition in this process. */
export class PartitionState {
  readonly names: PartitionNames
  readonly stallDetector: StallDetector
  /**
   * The stream sequence number up to which all messages of the partition are known to have been
   * acknowledged and removed. `detectSkip` searches for remaining messages after it.
   */
  clearedSeq = 0

  constructor(names: PartitionNames, nowMs: number) {
    this.names = names
    this.stallDetector = new StallDetector(nowMs)
  }
}

/**
 * Describes the problem if the consumer skipped a message before this one, and otherwise returns
 * `undefined`.
 */
export async function detectSkip(
  manager: JetStreamManager,
  partition: PartitionState,
  { seq }: JsMsg,
  timers: Timers,
): Promise<string | undefined> {
  const { stream, subject, consumer } = partition.names
  // Sequence numbers restart at 1 in a recreated stream.
  const request = {
    next_by_subj: subject,
    seq: seq > partition.clearedSeq ? partition.clearedSeq + 1 : 1,
  }
  for (let attempt = 0; ; attempt += 1) {
    const first = await manager.streams.getMessage(stream, request)
    if (first !== null && first.seq >= seq) {
      partition.clearedSeq = seq - 1
      return undefined
    }
    if (attempt === ORDER_CHECK_RETRIES.max)
      return `consumer ${consumer} delivered message ${seq} before ${first?.seq ?? 'it was visible'}`
    await sleep(timers, exponentialBackoffMs(ORDER_CHECK_RETRIES.initialDelayMs, attempt))
  }
}

/**
 * Describes the problem if a consumer that delivers nothing is stalled, and otherwise returns
 * `undefined`.
 */
export async function detectStall(
  getManager: () => Promise<JetStreamManager>,
  { names: { stream, subject, consumer }, stallDetector }: PartitionState,
  nowMs: number,
): Promise<string | undefined> {
  if (!stallDetector.isCheckDue(nowMs)) return undefined
  const client = await getManager()
  const pending = await countPending(client, { stream, subject })
  const {
    delivered,
    num_pending: undelivered,
    num_ack_pending: unacknowledged,
  } = await client.consumers.info(stream, consumer)
  if (pending > 0 && undelivered + unacknowledged === 0)
    return `consumer ${consumer} saw none of the ${pending} pending messages`
  if (!stallDetector.check({ pending, deliveries: delivered.consumer_seq }, nowMs)) return undefined
  return `consumer ${consumer} stalled with ${pending} pending messages`
}

/** Recreates an unhealthy consumer until it sees the remaining messages (W2, W3). */
export async function recreateConsumer(
  manager: ConsumerManager,
  { stream, subject, consumer }: PartitionNames,
  config: Partial<ConsumerConfig>,
): Promise<void> {
  for (let attempt = 0; attempt < RECREATE_ATTEMPTS_MAX; attempt += 1) {
    await manager.consumers.delete(stream, consumer)
    const { num_pending: undelivered } = await manager.consumers.add(stream, config)
    if (undelivered > 0 || (await countPending(manager, { stream, subject })) === 0) return
  }
}

/** Returns the number of messages that the stream stores for a partition. */
async function countPending(
  { streams }: Pick<ConsumerManager, 'streams'>,
  { stream, subject }: Pick<PartitionNames, 'stream' | 'subject'>,
): Promise<number> {
  const { state } = await streams.info(stream, { subjects_filter: subject })
  return state.subjects?.[subject] ?? 0
}
