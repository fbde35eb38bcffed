/**
 * Writes to one topic.
 *
 * The producer is not idempotent. The relay sends a key's next events only after the previous ones
 * were acknowledged, so a late or repeated write contains only duplicates. Kafka's sequence numbers
 * would not prevent those after a restart, so consumers have to deduplicate in any case.
 *
 * Invariants:
 *   writes-reach-in-sync-replicas: A write resolves only when all in-sync replicas have it, and the topic's settings
 *     were safe at most CHECK_INTERVAL_MS earlier.
 *   added-partitions-move-no-key: A key keeps its partition when partitions are added, until an operator accepts them.
 *   only-rejected-messages-dead-letter: Only a message that Kafka rejects can become a dead letter. After other
 *     failures, events wait.
 */
import { type Admin, murmur2, ProduceAcks, Producer } from '@platformatic/kafka'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import { TopicPositions } from '../positions.ts'
import { isRejectedRecord, KafkaClient, type KafkaSettings } from './client.ts'
import type { PrefixClaim } from './prefix-claim.ts'
import type { OutgoingRecord } from './records.ts'
import { createAdmin, ensureTopic, readConfigs } from './topic-admin.ts'
import { findUnsafeSettings, type Topic } from './topics.ts'

const CHECK_INTERVAL_MS = 30_000

/** The producer of one topic. It has its own connections, so one topic cannot delay another. */
export class TopicWriter {
  readonly #context: ServiceContext
  readonly #topic: Topic
  readonly #claim: PrefixClaim
  readonly #replicas: number
  readonly #admin: KafkaClient<Admin>
  readonly #producer: KafkaClient<Producer>
  #checked: { readonly untilMs: number; readonly partitions: Promise<number> } | undefined

  constructor(context: ServiceContext, settings: KafkaSettings, topic: Topic, claim: PrefixClaim) {
    this.#context = context
    this.#topic = topic
    this.#claim = claim
    this.#replicas = settings.replicas
    this.#admin = createAdmin(settings, topic)
    this.#producer = new KafkaClient(settings, topic.name, (options) => new Producer(options))
  }

  /** Creates or verifies the topic, and returns the number of partitions to use. @throws HF_BROKER_*, HF_DB_* */
  async prepare(): Promise<number> {
    const nowMs = this.#context.world.clock.monotonicMs()
    if (this.#checked === undefined || nowMs >= this.#checked.untilMs)
      this.#checked = { untilMs: nowMs + CHECK_INTERVAL_MS, partitions: this.#check() }
    return this.#checked.partitions
  }

  /** @throws HF_BROKER_UNAVAILABLE, HF_BODY_TOO_LARGE, HF_EVENT_INVALID */
  async write(records: readonly OutgoingRecord[], timeoutMs: number): Promise<void> {
    try {
      await this.#producer.run(async (producer) => {
        const count = await this.prepare()
        const messages = records.map(({ partition, key, value, headers }) => ({
          topic: this.#topic.name,
          partition: typeof partition === 'number' ? partition : hashLikeJava(partition) % count,
          ...(key === undefined ? {} : { key: Buffer.from(key) }),
          value: Buffer.from(value),
          headers: new Map(
            Object.entries(headers).map(([name, text]) => [Buffer.from(name), Buffer.from(text)]),
          ),
        }))
        await producer.send({ messages, acks: ProduceAcks.ALL })
      }, timeoutMs)
    } catch (cause) {
      if (!isHoldfastError(cause) || isRejectedRecord(cause)) throw cause
      this.#checked = undefined
      throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
        edge: this.#topic.edge,
        detail: cause.detail,
        fix: cause.fix,
        cause,
      })
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#admin.close(), this.#producer.close()])
  }

  async #check(): Promise<number> {
    const topic = this.#topic
    if (topic.kind === 'events') await this.#admin.run(async (admin) => this.#claim.verify(admin))
    const state = await this.#admin.run(async (admin) => ({
      partitions: (await ensureTopic(admin, topic, this.#replicas)).partitions,
      configs: await readConfigs(admin, topic),
    }))
    const problems = findUnsafeSettings(topic, state, this.#replicas)
    if (problems.length > 0) {
      throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
        detail: `the Kafka topic ${topic.name} could lose events: ${problems.join('; ')}`,
        fix: 'Change these settings of the topic, or correct HOLDFAST_KAFKA_REPLICAS.',
      })
    }
    const count = state.partitions.length
    if (topic.kind !== 'published') return count
    const accepted = await new TopicPositions(this.#context.database, topic).recordPartitionCount(
      count,
    )
    // A topic that was created again can have fewer partitions.
    return Math.min(accepted, count)
  }
}

/** The Java client's hash of a key, on which joins in Kafka Streams depend. */
function hashLikeJava(key: string): number {
  return murmur2(Buffer.from(key)) & 0x7f_ff_ff_ff
}
