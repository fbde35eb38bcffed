/**
 * Implements `Queues` on Kafka. Each edge is a topic, and each of its queues is a partition.
 */
import { assert, isHoldfastError } from '../../base/errors/index.ts'
import type {
  BrokerMessage,
  Message,
  Queues,
  ReceivedMessage,
  RelayProblem,
} from '../../events/index.ts'
import { type ServiceContext, servesRequests } from '../../execution/context/index.ts'
import type { Partition } from '../../execution/outbox/index.ts'
import { type BrokerGuarantees, DELIVERY_MS_MAX } from '../../model/index.ts'
import { reportError } from '../../telemetry/index.ts'
import type { KafkaSettings } from './client.ts'
import { kafkaGuarantees } from './guarantees.ts'
import { Handoff } from './handoff.ts'
import { toEdgeRecord, toPublishedRecord } from './records.ts'
import { ReplyReader } from './reply-reader.ts'
import { TopicConsumer } from './topic-consumer.ts'
import { TopicWriter } from './topic-writer.ts'
import { edgeTopicName, listTopics, replyTopic, type Topic } from './topics.ts'

/** The topics of one service. */
export class KafkaQueues implements Queues {
  readonly guarantees: BrokerGuarantees
  readonly #context: ServiceContext
  readonly #settings: KafkaSettings
  readonly #prefix: string
  readonly #handoff: Handoff
  readonly #writers = new Map<string, TopicWriter>()
  readonly #consumers: TopicConsumer[] = []
  readonly #replyReaders: ReplyReader[] = []
  readonly #repliesInFlight = new Set<Promise<unknown>>()

  constructor(context: ServiceContext, settings: KafkaSettings, prefix: string) {
    this.guarantees = kafkaGuarantees(settings.replicas)
    this.#context = context
    this.#settings = settings
    this.#prefix = prefix
    this.#handoff = new Handoff(context.world.timers)
  }

  /** Commands do not need Kafka, so neither an outage nor another program's topic prevents the start. */
  async open(): Promise<void> {
    const { system, service, role } = this.#context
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
    if (servesRequests(role)) for (const each of this.#consumers) each.start()
  }

  async put(
    { edge, partition }: Partition,
    message: BrokerMessage,
    timeoutMs: number,
  ): Promise<void> {
    await this.#getWriter(edgeTopicName(this.#prefix, edge)).write(
      [toEdgeRecord(partition, message)],
      timeoutMs,
    )
  }

  /** Writes events for other programs. @throws HF_BROKER_UNAVAILABLE, HF_BODY_TOO_LARGE, HF_EVENT_INVALID */
  async publish(topic: string, messages: readonly Message[], timeoutMs: number): Promise<void> {
    const records = messages.map((each) => toPublishedRecord(this.#context.service.name, each))
    await this.#getWriter(topic).write(records, timeoutMs)
  }

  async take(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReceivedMessage | undefined> {
    return this.#handoff.take(queue, waitMs, signal)
  }

  listen(onReply: (correlationId: string, body: Uint8Array) => void): string {
    for (const each of this.#replyReaders) each.start(onReply)
    return this.#context.service.name
  }

  reply(replyTo: string, value: Uint8Array): void {
    const [edge = '', key = ''] = replyTo.split('.')
    const topic = replyTopic(this.#prefix, edge, 'write')
    // During a deploy, the producer can expect replies before this service declares them.
    if (!this.#writers.has(topic.name)) this.#add(topic)
    const sent = this.#getWriter(topic.name)
      .write([{ partition: 0, key, value, headers: {} }], DELIVERY_MS_MAX)
      .catch((error: unknown) => reportError(this.#context, 'broker consumer', error))
      .finally(() => this.#repliesInFlight.delete(sent))
    this.#repliesInFlight.add(sent)
  }

  problems(): readonly RelayProblem[] {
    const all = [...this.#consumers, ...this.#replyReaders].flatMap((each) => each.problems())
    return [...new Map(all.map((each) => [each.subject + each.reason, each])).values()]
  }

  async close(): Promise<void> {
    await Promise.all(this.#repliesInFlight)
    await Promise.all(
      [...this.#consumers, ...this.#replyReaders, ...this.#writers.values()].map(async (each) =>
        each.close(),
      ),
    )
  }

  #add(topic: Topic): { prepare(): Promise<unknown> } {
    const [context, settings] = [this.#context, this.#settings]
    if (topic.access === 'write') {
      const writer = new TopicWriter(context, settings, topic)
      this.#writers.set(topic.name, writer)
      return writer
    }
    if (topic.kind === 'replies') {
      const reader = new ReplyReader(context, settings, topic)
      this.#replyReaders.push(reader)
      return reader
    }
    const consumer = new TopicConsumer({ context, settings, topic, handoff: this.#handoff })
    this.#consumers.push(consumer)
    return consumer
  }

  #getWriter(topic: string): TopicWriter {
    const writer = this.#writers.get(topic)
    assert(writer !== undefined, `the topic ${topic} must be opened before it is written`)
    return writer
  }
}
