/**
 * Consumes one partition: fetches records, hands them to the consumer loop, and moves the position.
 *
 * After a rebalance or a pause, two instances can read the same partition. That is harmless: each
 * starts at a stored position and keeps the order of the log, and the inbox drops what the other has
 * already committed.
 *
 * Invariants:
 *   P1. The position passes a record only after its events have been committed or parked.
 *   P2. Each attempt is recorded first, so a message that crashes its consumer is eventually parked.
 *   P3. If messages are lost, or keys may have changed partitions, the partition stops until an
 *       operator resumes it. An edge with end-to-end acknowledgments only reports a loss, because
 *       the outbox sends its events again.
 *   P4. A reader holds the records of one fetch, however large the lag is.
 */
import { pause } from '../../base/async/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import { toDate } from '../../base/world/index.ts'
import type { RelayProblem } from '../../events/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Position, StoredPosition, TopicPositions } from '../../features/kafka/index.ts'
import { reportError } from '../../telemetry/index.ts'
import type { KafkaSettings } from './client.ts'
import type { Handoff } from './handoff.ts'
import { PartitionLog } from './partition-log.ts'
import { ReadLoop } from './read-loop.ts'
import { type IncomingRecord, type QueuedRecord, toQueuedRecord } from './records.ts'
import type { Topic } from './topics.ts'

/** What the readers of a topic share. */
export interface ReaderOptions {
  readonly context: ServiceContext
  readonly settings: KafkaSettings
  readonly topic: Topic
  readonly positions: TopicPositions
  readonly handoff: Handoff
}

/** The size of a delivery adapts to the handler's speed. The maximum is well below 1,000 events. */
const DELIVERY_BYTES = { min: 256, initial: 8_192, max: 131_072 }

/** A quarter of the timeout of a delivery. */
const SLOW_DELIVERY_MS = 2_500

/** How long what was stored is assumed to be there. A failover can lose it while a partition is idle. */
export const STORED_STATE_TTL_MS = 15_000

/** Reads from its construction until `stop`. */
export class PartitionReader {
  readonly #options: ReaderOptions
  readonly #log: PartitionLog
  readonly #loop: ReadLoop
  #deliveryBytes = DELIVERY_BYTES.initial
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
      known = next && { ...from, ...next, isStopped: false, isLossAccepted: false, maySkipTo: -1n }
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
    let at: Position | undefined = from.isStopped ? await this.#move(from, from) : from
    for (const { records, next } of this.#divide(fetched.records)) {
      if (at === undefined || signal.aborted || !(await this.#deliver(at, records, signal)))
        return undefined
      at = await this.#move(at, next)
    }
    return at !== undefined && at.offset < fetched.next.offset ? this.#move(at, fetched.next) : at
  }

  /** Divides records into deliveries. A record whose sender waits for a reply is delivered alone. */
  *#divide(
    fetched: readonly IncomingRecord[],
  ): Generator<{ records: QueuedRecord[]; next: Position }> {
    const { topic, context } = this.#options
    const time = toDate(context.world.clock.wallMs()).toISOString()
    let open: { records: QueuedRecord[]; next: Position; bytes: number } | undefined
    for (const each of fetched) {
      const record = toQueuedRecord(topic, each, context.service.name, time)
      const bytes = record.replyTo === undefined ? record.body.length : Infinity
      if (open !== undefined && open.bytes + bytes > this.#deliveryBytes) {
        yield open
        open = undefined
      }
      open ??= { records: [], next: each.next, bytes: 0 }
      open.records.push(record)
      open.next = each.next
      open.bytes += bytes
    }
    if (open !== undefined) yield open
  }

  /** Returns true if all records were committed or parked. */
  async #deliver(
    at: Position,
    records: readonly QueuedRecord[],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { positions, handoff, topic, context } = this.#options
    const { clock } = context.world
    const redeliveries = await positions.startAttempt(at)
    if (redeliveries === undefined) return false
    const startedMs = clock.monotonicMs()
    const retryInMs = await handoff.deliver(topic.edge, records, redeliveries, signal)
    const bytes = records.reduce((sum, { body }) => sum + body.length, 0)
    // The next delivery gets as much as the handler would finish in time at this speed.
    const fitting = (bytes * SLOW_DELIVERY_MS) / Math.max(1, clock.monotonicMs() - startedMs)
    this.#deliveryBytes = Math.min(DELIVERY_BYTES.max, Math.max(DELIVERY_BYTES.min, fitting))
    if (retryInMs !== undefined) await pause(context.world, retryInMs, signal)
    return retryInMs === undefined
  }

  async #move(from: Position, to: Position): Promise<Position | undefined> {
    this.position = (await this.#options.positions.move(from, to)) ? to : undefined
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
    const isResent = topic.kind === 'events' && topic.ack === 'end-to-end'
    if (!isResent && !from.isLossAccepted) return this.#stopAt(from, 'HF_BROKER_DATA_LOST', reason)
    const detail = `${topic.name}, partition ${from.partition}: ${reason}. It continues at offset ${next.offset}`
    const fix = isResent
      ? 'Nothing is missing, because the outbox sends these events again.'
      : 'Recover the missing data from its source.'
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
