/**
 * Consumes one partition: fetches records, delivers them, and moves the position.
 *
 * After a rebalance or a pause, two instances can read the same partition. That is harmless: each
 * starts at a stored position and keeps the order of the log, and the inbox drops what the other has
 * already committed.
 *
 * Invariants:
 *   position-passes-only-handled-records: The position passes a record only after its events have been committed or are
 *     waiting.
 *   first-records-are-crash-suspects: The first records that a reader finds may have crashed the previous one, and are
 *     marked so.
 *   lost-messages-stop-the-partition: If messages are lost, or keys may have changed partitions, the partition stops
 *     until an operator resumes it.
 *   reader-holds-one-fetch: A reader holds the records of one fetch, however large the lag is.
 *   delivery-starts-at-stored-position: Records are delivered only from the stored position. Otherwise they would
 *     overtake those whose commits the database has lost.
 *   stalled-messages-expire: A message can have been handled without its position moving. Once its inbox row may have
 *     been deleted, the first records after that position become dead letters. An idle reader confirms its position.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { toDate } from '../../../core/base/world/timestamp.ts'
import { DELIVERABLE_MS } from '../../../core/events/envelope/retention.ts'
import type { BrokerMessage } from '../../brokers/queues.ts'
import type { RelayProblem } from '../../../core/events/delivery/health.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Move, Position, StoredPosition, TopicPositions } from '../positions.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import type { KafkaSettings } from './client.ts'
import { PartitionLog } from './partition-log.ts'
import { ReadLoop } from './read-loop.ts'
import { type IncomingRecord, toMessage } from './records.ts'
import type { Topic } from './topics.ts'

/** What the readers of a topic share. */
export interface ReaderOptions {
  readonly context: ServiceContext
  readonly settings: KafkaSettings
  readonly topic: Topic
  readonly positions: TopicPositions
  /** Delivers messages, and resolves to the partitions whose positions have moved past them. */
  readonly consume: (portion: Portion) => Promise<ReadonlySet<number>>
}

/** The messages between two positions. */
export interface Portion extends Move {
  readonly messages: readonly Omit<BrokerMessage, 'id'>[]
  readonly mayHaveCrashed: boolean
}

/** A decompressed fetch can be much larger than this, and is then delivered in parts. */
const DELIVERY_BYTES_MAX = 1_048_576

const CONFIRM_INTERVAL_MS = 3_600_000

/** How long what was stored is assumed to be there. A failover can lose it while a partition is idle. */
export const STORED_STATE_TTL_MS = 15_000

/** Reads from its construction until `stop`. */
export class PartitionReader {
  readonly #options: ReaderOptions
  readonly #log: PartitionLog
  readonly #loop: ReadLoop
  #isNew = true
  /** The last position that this reader has read or stored. */
  position: Position | undefined

  constructor(options: ReaderOptions, readPosition: () => Promise<StoredPosition>) {
    this.#options = options
    this.#log = new PartitionLog(options.settings, options.topic.name)
    this.#loop = new ReadLoop(options.context, options.topic.edge)
    let known: StoredPosition | undefined
    let expiresMs = 0
    this.#loop.start(async (signal) => {
      const nowMs = options.context.world.clock.monotonicMs()
      if (nowMs >= expiresMs) {
        known = undefined
        expiresMs = nowMs + STORED_STATE_TTL_MS
      }
      const from = known ?? (await readPosition())
      this.position = from
      // After a failure, the position is read again.
      known = undefined
      const next = await this.#readOnce(from, signal)
      known = next && {
        ...from,
        ...next,
        isStopped: false,
        isLossAccepted: false,
        maySkipTo: -1n,
        confirmedAtMs: options.context.world.clock.wallMs(),
      }
    })
  }

  problems(): readonly RelayProblem[] {
    return this.#loop.problems()
  }

  /** Resolves when the delivery in progress has ended and its position is stored. */
  async stop(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#log.close()])
  }

  /** Returns the new position, or `undefined` if it has to be read again. */
  async #readOnce(from: StoredPosition, signal: AbortSignal): Promise<Position | undefined> {
    const fetched = await this.#log.fetch(from)
    if (fetched.kind === 'lost') return this.#passLoss(from, fetched.next, fetched.reason)
    await this.#assertKeysHaveNotMoved(from, fetched.records)
    const { topic, context } = this.#options
    const nowMs = context.world.clock.wallMs()
    const stalledMs = nowMs - (from.confirmedAtMs ?? nowMs)
    const isUnconfirmed = from.confirmedAtMs === null || stalledMs > CONFIRM_INTERVAL_MS
    const shouldStore = from.isStopped || (isUnconfirmed && fetched.records.length === 0)
    let at: Position | undefined = shouldStore ? await this.#move(from, from) : from
    // The consumer refuses a message by its time (stalled-messages-expire).
    const time = toDate(stalledMs > DELIVERABLE_MS ? nowMs - stalledMs : nowMs).toISOString()
    let messages: ReturnType<typeof toMessage>[] = []
    let bytes = 0
    for (const record of fetched.records) {
      if (at === undefined || signal.aborted) return undefined
      const message = toMessage(topic, record, context.service.name, time)
      messages.push(message)
      bytes += message.body.length
      if (bytes < DELIVERY_BYTES_MAX && record !== fetched.records.at(-1)) continue
      at = await this.#move(at, record.next, messages)
      ;[messages, bytes] = [[], 0]
    }
    this.#isNew = false
    return at !== undefined && at.offset < fetched.next.offset ? this.#move(at, fetched.next) : at
  }

  async #move(
    from: Position,
    to: Position,
    messages: Portion['messages'] = [],
  ): Promise<Position | undefined> {
    const mayHaveCrashed = this.#isNew && messages.length > 0
    const moved = await this.#options.consume({ from, to, messages, mayHaveCrashed })
    this.position = moved.has(from.partition) ? to : undefined
    return this.position
  }

  async #passLoss(
    from: StoredPosition,
    next: Position,
    reason: string,
  ): Promise<Position | undefined> {
    const { topic, context } = this.#options
    const isHistory =
      next.topicId === from.topicId && from.offset < next.offset && next.offset <= from.maySkipTo
    if (isHistory) return this.#move(from, next)
    if (!from.isLossAccepted) return this.#stopAt(from, 'HF_BROKER_DATA_LOST', reason)
    const detail = `${topic.name}, partition ${from.partition}: ${reason}. It continues at offset ${next.offset}`
    const fix = 'Recover the missing data from its source.'
    reportError(
      context,
      'broker consumer',
      new HoldfastError('HF_BROKER_DATA_LOST', { edge: topic.edge, detail, fix }),
    )
    return this.#move(from, next)
  }

  /** The count is read after the fetch, so it includes the partitions that the producers knew. */
  async #assertKeysHaveNotMoved(
    from: StoredPosition,
    records: readonly IncomingRecord[],
  ): Promise<void> {
    const { topic, positions } = this.#options
    if (topic.kind !== 'external' || records.every(({ key }) => key === null)) return
    const count = await this.#log.countPartitions()
    if (count === from.acceptedPartitions) return
    const accepted = await positions.recordPartitionCount(count)
    const reason = `the topic has ${count} partitions instead of ${accepted}, so a message could overtake an older one with the same key`
    if (count !== accepted) await this.#stopAt(from, 'HF_TOPIC_REPARTITIONED', reason)
  }

  async #stopAt(
    at: Position,
    code: 'HF_BROKER_DATA_LOST' | 'HF_TOPIC_REPARTITIONED',
    reason: string,
  ): Promise<never> {
    const { topic, context, positions } = this.#options
    const problem = `partition ${at.partition} is stopped: ${reason}`
    await positions.recordProblem(at, problem, code === 'HF_BROKER_DATA_LOST')
    throw new HoldfastError(code, {
      edge: topic.edge,
      detail: `${topic.name}, ${problem}`,
      fix: `To accept that and continue, run \`holdfast kafka resume ${context.service.name} ${topic.name}\`.`,
    })
  }
}
