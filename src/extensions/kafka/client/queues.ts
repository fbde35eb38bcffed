/**
 * Implements `Queues` on Kafka. Each edge is a topic, and each of its queues is a partition.
 */
import { once } from 'node:events'
import { assert } from '../../../core/base/errors/assert.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { BrokerMessage, Deliver } from '../../brokers/queues.ts'
import type { Message } from '../../../core/events/envelope/message.ts'
import type { RelayProblem } from '../../../core/events/delivery/health.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { Partition } from '../../../core/events/outbox/partition.ts'
import type { BrokerGuarantees } from '../../../core/model/broker-guarantees.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import type { KafkaSettings } from './client.ts'
import { kafkaGuarantees } from './guarantees.ts'
import { prefixOwnerOf } from '../../brokers/prefix-owner.ts'
import { PrefixClaim } from './prefix-claim.ts'
import { type OutgoingRecord, toEdgeRecord, toPublishedRecord } from './records.ts'
import { TopicConsumer } from './topic-consumer.ts'
import { TopicWriter } from './topic-writer.ts'
import { edgeTopicName, listTopics, type Topic } from './topics.ts'

/** The topics of one service. */
export class KafkaQueues {
  readonly guarantees: BrokerGuarantees
  readonly #context: ServiceContext
  readonly #settings: KafkaSettings
  readonly #prefix: string
  readonly #claim: PrefixClaim
  readonly #writers = new Map<string, TopicWriter>()
  readonly #consumers: TopicConsumer[] = []
  /** For each edge, the write that still accepts records. */
  readonly #openWrites = new Map<string, { records: OutgoingRecord[]; done: Promise<void> }>()

  constructor(context: ServiceContext, settings: KafkaSettings, prefix: string) {
    this.guarantees = kafkaGuarantees(settings.replicas)
    this.#context = context
    this.#settings = settings
    this.#prefix = prefix
    this.#claim = new PrefixClaim(prefixOwnerOf(context), prefix, settings.replicas)
  }

  /** Commands do not need Kafka, so neither an outage nor another program's topic prevents the start. */
  async open(): Promise<void> {
    const { system, service } = this.#context
    const prepare = async (topic: Topic): Promise<void> => {
      try {
        await this.#add(topic).prepare()
      } catch (error) {
        if (topic.kind !== 'external' && !isHoldfastError(error, 'HF_BROKER_UNAVAILABLE'))
          throw error
        reportError(this.#context, 'broker', error)
      }
    }
    const results = await Promise.allSettled(listTopics(system, service, this.#prefix).map(prepare))
    const failed = results.find((each) => each.status === 'rejected')
    if (failed !== undefined) {
      await this.close()
      throw failed.reason
    }
  }

  /** The messages that are put together, one for each partition, share a produce request. */
  async put(
    { edge, partition }: Partition,
    message: BrokerMessage,
    timeoutMs: number,
  ): Promise<void> {
    const records = this.#openWrites.get(edge)?.records ?? []
    const write = async (): Promise<void> => {
      this.#openWrites.delete(edge)
      await this.#getWriter(edgeTopicName(this.#prefix, edge)).write(records, timeoutMs)
    }
    const done = this.#openWrites.get(edge)?.done ?? Promise.resolve().then(write)
    this.#openWrites.set(edge, { records, done })
    records.push(toEdgeRecord(partition, message))
    await done
  }

  /** Writes events for other programs. @throws HF_BROKER_UNAVAILABLE, HF_BODY_TOO_LARGE, HF_EVENT_INVALID */
  async publish(topic: string, messages: readonly Message[], timeoutMs: number): Promise<void> {
    const records = messages.map((each) => toPublishedRecord(this.#context.service.name, each))
    await this.#getWriter(topic).write(records, timeoutMs)
  }

  async consume(deliver: Deliver, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    for (const each of this.#consumers) each.start(deliver)
    await once(signal, 'abort')
    await Promise.all(this.#consumers.map(async (each) => each.close()))
  }

  problems(): readonly RelayProblem[] {
    const all = this.#consumers.flatMap((each) => each.problems())
    return [...new Map(all.map((each) => [each.subject + each.reason, each])).values()]
  }

  async close(): Promise<void> {
    await Promise.all(
      [...this.#consumers, ...this.#writers.values()].map(async (each) => each.close()),
    )
  }

  #add(topic: Topic): { prepare(): Promise<unknown> } {
    const [context, settings] = [this.#context, this.#settings]
    if (topic.access === 'write') {
      const writer = new TopicWriter(context, settings, topic, this.#claim)
      this.#writers.set(topic.name, writer)
      return writer
    }
    const consumer = new TopicConsumer({ context, settings, topic }, this.#claim)
    this.#consumers.push(consumer)
    return consumer
  }

  #getWriter(topic: string): TopicWriter {
    const writer = this.#writers.get(topic)
    assert(writer !== undefined, `the topic ${topic} must be opened before it is written`)
    return writer
  }
}
