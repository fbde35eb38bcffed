/**
 * Reads the consumer's replies on an edge with end-to-end acknowledgments. Every instance of the
 * producer reads all of them and stores no position, because a missed reply only causes a retry.
 */
import type { Admin } from '@platformatic/kafka'
import type { RelayProblem } from '../../events/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Position } from '../../features/kafka/index.ts'
import type { KafkaClient, KafkaSettings } from './client.ts'
import { PartitionLog } from './partition-log.ts'
import { ReadLoop } from './read-loop.ts'
import { createAdmin, ensureTopic } from './topic-admin.ts'
import type { Topic } from './topics.ts'

/** The reader starts this many replies before the end, because the relay does not wait for it. */
const OVERLAP = 100n

/** The reader of one reply topic. */
export class ReplyReader {
  readonly #topic: Topic
  readonly #replicas: number
  readonly #admin: KafkaClient<Admin>
  readonly #log: PartitionLog
  readonly #loop: ReadLoop

  constructor(context: ServiceContext, settings: KafkaSettings, topic: Topic) {
    this.#topic = topic
    this.#replicas = settings.replicas
    this.#admin = createAdmin(settings, topic)
    this.#log = new PartitionLog(settings, topic.name)
    this.#loop = new ReadLoop(context, topic.edge)
  }

  /** Makes sure that the topic exists, and returns where to start. @throws HF_BROKER_* */
  async prepare(): Promise<Position> {
    const { id } = await this.#admin.run(async (admin) =>
      ensureTopic(admin, this.#topic, this.#replicas),
    )
    const [end = 0n] = await this.#log.listOffsets('latest')
    return { topicId: id, partition: 0, offset: end > OVERLAP ? end - OVERLAP : 0n, epoch: -1 }
  }

  start(onReply: (correlationId: string, body: Uint8Array) => void): void {
    let position: Position | undefined
    this.#loop.start(async () => {
      const fetched = await this.#log.fetch(position ?? (await this.prepare()))
      position = fetched.next
      for (const { key, value } of fetched.kind === 'records' ? fetched.records : [])
        if (value !== null) onReply(String(key), value)
    })
  }

  problems(): readonly RelayProblem[] {
    return this.#loop.problems()
  }

  async close(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#admin.close(), this.#log.close()])
  }
}
