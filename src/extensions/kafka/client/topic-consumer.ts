/**
 * Consumes one topic as a member of a consumer group, with a reader for each assigned partition.
 *
 * The group only divides the work (`partition-reader.ts`), so readers continue during a rebalance
 * and while the coordinator is down. Each topic has its own group, so releases with different
 * subscriptions can run together. Offsets are committed to the group only for Kafka's tools.
 */
import { type Admin, type BaseOptions, Consumer } from '@platformatic/kafka'
import { Wakeup } from '../../../core/base/async/wakeup.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Deliver } from '../../brokers/queues.ts'
import type { RelayProblem } from '../../../core/events/delivery/health.ts'
import { PARTITIONS } from '../../../core/events/outbox/partition.ts'
import { type StoredPosition, TopicPositions } from '../positions.ts'
import { isKafkaError, KafkaClient } from './client.ts'
import { assertFetchIsSupported } from './fetch.ts'
import { gather } from './gather.ts'
import { PartitionLog } from './partition-log.ts'
import {
  PartitionReader,
  type Portion,
  type ReaderOptions,
  STORED_STATE_TTL_MS,
} from './partition-reader.ts'
import type { PrefixClaim } from './prefix-claim.ts'
import { ReadLoop } from './read-loop.ts'
import { createAdmin, ensureTopic } from './topic-admin.ts'

/** The time after which the partitions of a silent instance go to the others. */
const SESSION_TIMEOUT_MS = 10_000

/** A join waits until every member has joined or timed out. */
const JOIN_MS_MAX = 3 * SESSION_TIMEOUT_MS

/** How often the partitions are counted, the lag is measured and the offsets are committed. */
const REFRESH_MS = 3_000

/** One instance's share of a topic. */
export class TopicConsumer {
  readonly #options: ReaderOptions
  readonly #claim: PrefixClaim
  readonly #admin: KafkaClient<Admin>
  readonly #member: KafkaClient<Consumer>
  readonly #log: PartitionLog
  readonly #loop: ReadLoop
  readonly #wakeup = new Wakeup()
  readonly #readers = new Map<number, PartitionReader>()
  /** The end offsets that were recorded, by partition. */
  readonly #ends = new Map<number, bigint>()
  #deliver: Deliver | undefined
  #closing: Promise<void> | undefined
  #endsExpireMs = 0
  /** The number of partitions that have a position. */
  #partitions = 0
  /** The number of partitions when the member joined, or 0 if it has to join. */
  #joinedWith = 0

  constructor(options: Omit<ReaderOptions, 'positions' | 'consume'>, claim: PrefixClaim) {
    const { context, settings, topic } = options
    this.#options = {
      ...options,
      positions: new TopicPositions(context.database, topic),
      consume: gather(context.world.timers, (portions) => this.#consume(portions)),
    }
    this.#claim = claim
    this.#admin = createAdmin(settings, topic)
    this.#member = new KafkaClient(settings, topic.name, (base) => this.#createMember(base))
    this.#log = new PartitionLog(settings, topic.name)
    this.#loop = new ReadLoop(context, topic.edge)
  }

  /** Makes sure that the topic exists and that each partition has a position. @throws HF_BROKER_*, HF_DB_* */
  async prepare(): Promise<void> {
    const { topic, settings, positions } = this.#options
    // An older broker has no topic IDs, and positions without them would look like lost data after its upgrade.
    if (this.#partitions === 0) await this.#admin.run(assertFetchIsSupported)
    if (topic.kind === 'events') await this.#admin.run(async (admin) => this.#claim.verify(admin))
    const found = await this.#admin.run(async (admin) =>
      ensureTopic(admin, topic, settings.replicas),
    )
    // The producer of an edge ignores added partitions.
    const count = topic.kind === 'external' ? found.partitionsCount : PARTITIONS
    if (count === this.#partitions) return
    const offsets =
      topic.kind === 'external'
        ? await this.#log.listOffsets(topic.subscription.startFrom ?? 'earliest')
        : Array.from({ length: count }, () => 0n)
    const hasHistory = topic.kind === 'external' && topic.subscription.startFrom !== 'latest'
    await positions.initialize(
      found.id,
      offsets,
      hasHistory ? await this.#log.listOffsets('latest') : offsets,
    )
    this.#partitions = offsets.length
  }

  start(deliver: Deliver): void {
    this.#deliver = deliver
    this.#loop.start(async () => {
      await this.prepare()
      await this.#assign(await this.#member.run(async (member) => this.#join(member), JOIN_MS_MAX))
      await this.#recordEnds()
      await this.#member.run(async (member) => this.#commitOffsets(member), JOIN_MS_MAX)
      await this.#wakeup.wait(this.#options.context.world.timers, REFRESH_MS)
    })
  }

  problems(): readonly RelayProblem[] {
    return [this.#loop, ...this.#readers.values()].flatMap((each) => each.problems())
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async #close(): Promise<void> {
    this.#wakeup.signal()
    await Promise.all([
      this.#loop.stop(),
      this.#admin.close(),
      this.#member.close(),
      this.#log.close(),
    ])
    await this.#assign([])
  }

  /** The partitions share one delivery and one commit. */
  async #consume(portions: readonly Portion[]): Promise<ReadonlySet<number>> {
    const { topic, positions } = this.#options
    assert(this.#deliver !== undefined, 'only a started consumer has readers')
    const isDelivered = await this.#deliver(topic.edge, {
      messages: portions.flatMap(({ messages }) => messages),
      mayHaveCrashed: portions.some(({ mayHaveCrashed }) => mayHaveCrashed),
      isOneAtATime: false,
      precondition: positions.selectIfAt(portions.map(({ from }) => from)),
    })
    return isDelivered ? positions.move(portions) : new Set()
  }

  #createMember(base: BaseOptions): Consumer {
    const { settings, topic } = this.#options
    const member = new Consumer({
      ...base,
      groupId: `${settings.clientId}.${topic.name}`,
      sessionTimeout: SESSION_TIMEOUT_MS,
      rebalanceTimeout: SESSION_TIMEOUT_MS,
      heartbeatInterval: 1_000,
      requestTimeout: JOIN_MS_MAX,
      leaveGroupTimeout: 1_000,
      // A cluster creates its offsets topic when the first group joins.
      retries: 10,
    })
    // The client rejoins by itself, but gives up after a few failures. The loop then joins again,
    // and reports the error if it persists.
    const joinAgain = (): void => {
      this.#joinedWith = 0
      this.#wakeup.signal()
    }
    member.on('error', joinAgain)
    member.on('consumer:heartbeat:stalled', joinAgain)
    member.on('consumer:group:join', () => this.#wakeup.signal())
    member.topics.track(topic.name)
    this.#joinedWith = 0
    return member
  }

  /** Returns the assigned partitions. Added partitions are assigned only when the group's leader joins again. */
  async #join(member: Consumer): Promise<readonly number[]> {
    if (this.#joinedWith !== this.#partitions) {
      this.#joinedWith = this.#partitions
      // Kafka refuses a member with another protocol, so one with another database takes no partitions.
      const name = `holdfast-${await this.#options.positions.readDatabaseIdentity()}`
      member.clearMetadata()
      await member.joinGroup({ protocols: [{ name, version: 1 }] })
    }
    return (member.assignments ?? [])
      .flatMap(({ partitions }) => partitions)
      .filter((each) => each < this.#partitions)
  }

  async #assign(partitions: readonly number[]): Promise<void> {
    for (const partition of partitions.filter((each) => !this.#readers.has(each)))
      this.#readers.set(
        partition,
        new PartitionReader(this.#options, async () => this.#readPosition(partition)),
      )
    const revoked = [...this.#readers].filter(([partition]) => !partitions.includes(partition))
    for (const [partition] of revoked) this.#readers.delete(partition)
    await Promise.all(revoked.map(async ([, reader]) => reader.stop()))
  }

  async #readPosition(partition: number): Promise<StoredPosition> {
    const position = await this.#options.positions.read(partition)
    if (position !== undefined) return position
    this.#partitions = 0
    throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
      detail: `the database has lost the positions in ${this.#options.topic.name}, so the subscription starts again`,
      fix: "If it has `startFrom: 'latest'`, recover the skipped messages from their source.",
    })
  }

  async #recordEnds(): Promise<void> {
    const nowMs = this.#options.context.world.clock.monotonicMs()
    if (nowMs >= this.#endsExpireMs) {
      this.#ends.clear()
      this.#endsExpireMs = nowMs + STORED_STATE_TTL_MS
    }
    for (const [partition, end] of (await this.#log.listOffsets('latest')).entries()) {
      if (!this.#readers.has(partition) || this.#ends.get(partition) === end) continue
      await this.#options.positions.recordEnd(partition, end)
      this.#ends.set(partition, end)
    }
  }

  async #commitOffsets(member: Consumer): Promise<void> {
    const offsets = [...this.#readers.values()]
      .flatMap(({ position }) => position ?? [])
      .map(({ partition, offset, epoch }) => ({
        topic: this.#options.topic.name,
        partition,
        offset,
        leaderEpoch: epoch,
      }))
    if (offsets.length === 0 || !member.isActive()) return
    await member.commit({ offsets }).catch((error: unknown) => {
      if (!isKafkaError(error, 'REBALANCE_IN_PROGRESS', 'ILLEGAL_GENERATION')) throw error
    })
  }
}
