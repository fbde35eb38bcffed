/**
 * Implements the broker queue interface on NATS JetStream.
 *
 * Invariants:
 *   S1. Publishing resolves when JetStream acknowledges the message. A replicated stream does so
 *       once a majority of its servers has the message.
 *   S2. Acknowledging a message resolves only after JetStream has confirmed it. Otherwise a lost
 *       acknowledgement would go unnoticed until the message is redelivered.
 *   S3. Nothing is sent while the connection is down. The client would buffer the message and send
 *       it later, when it could conflict with what the relay has done in the meantime.
 *   S4. A consumer that skips messages or stalls is recreated (`consumer-health.ts`).
 *   S5. All replicas of a stream store the same messages, because no replica ever has to decide on
 *       its own whether to accept one. Messages therefore have no `Nats-Msg-Id` (a killed server
 *       forgets the IDs of messages that were already consumed), and streams are never filled to
 *       their limits (`stream-capacity.ts`).
 *
 * Source for S5: nats-server pull requests 6415, 6486 and 7608. When one replica stored a message
 * that the others discarded as a duplicate, later acknowledgements removed the wrong messages on
 * that replica, and it skipped messages once it became the leader.
 */
import {
  type Consumer,
  jetstream,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  type JsMsg,
} from '@nats-io/jetstream'
import { headers, type NatsConnection } from '@nats-io/transport-node'
import { Deadline } from '../../base/time/index.ts'
import type { BrokerMessage, PulledQueues, ReceivedMessage } from '../../events/index.ts'
import type { Partition } from '../../execution/outbox/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { BrokerGuarantees, EventEdge } from '../../model/index.ts'
import { sleep, type World } from '../../base/world/index.ts'
import { PartitionState, recreateConsumer, detectSkip, detectStall } from './consumer-health.ts'
import {
  connectNats,
  hasUnsafeReplication,
  isStreamFull,
  isResourceMissing,
  isConfigurationError,
  isJetStreamDisabled,
  type NatsAddress,
  REQUEST_MS_MAX,
  describeError,
} from './connection.ts'
import {
  buildConsumerConfig,
  ensureStream,
  type StreamSettings,
  partitionNames,
} from './stream-config.ts'
import { natsGuarantees } from './guarantees.ts'
import { StreamCapacity } from './stream-capacity.ts'
import { REDELIVERY_DELAY_MS_MAX } from './stall-detector.ts'

/** How long startup waits for a new cluster to elect its leaders before failing. */
const OPEN_MS_MAX = 30_000

/**
 * The redelivery delay for a message that could not be verified as the next one in its partition.
 */
const UNVERIFIED_REDELIVERY_MS = 500

const CONTENT_TYPE_HEADER = 'Content-Type'

/** The clients that are available once the connection is open. */
interface NatsClients {
  readonly connection: NatsConnection
  readonly jetStream: JetStreamClient
}

/** The JetStream queues for the event edges of one service. */
export class NatsQueues implements PulledQueues {
  readonly guarantees: BrokerGuarantees
  readonly #world: World
  readonly #settings: StreamSettings
  readonly #address: NatsAddress
  readonly #edges = new Map<string, EventEdge>()
  readonly #consumers = new Map<string, Consumer>()
  readonly #partitions = new Map<string, PartitionState>()
  readonly #capacities = new Map<string, StreamCapacity>()
  /** Edges whose stream or consumers may no longer exist. */
  readonly #edgesToRestore = new Set<string>()
  #clients: NatsClients | undefined
  #isConnected = false

  constructor(world: World, settings: StreamSettings, address: NatsAddress) {
    this.#world = world
    this.#settings = settings
    this.#address = address
    this.guarantees = natsGuarantees(settings.replicas)
  }

  async open(edges: readonly EventEdge[]): Promise<void> {
    const connection = await connectNats(this.#address)
    this.#clients = { connection, jetStream: jetstream(connection, { timeout: REQUEST_MS_MAX }) }
    this.#isConnected = true
    void this.#watchStatus(connection)
    const version = connection.info?.version ?? ''
    const { replicas, acceptDataLoss } = this.#settings
    if (
      edges.length > 0 &&
      replicas > 1 &&
      hasUnsafeReplication(version) &&
      acceptDataLoss !== true
    ) {
      await this.close()
      throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
        detail: `the replicas of NATS ${version} can lose acknowledged messages when a server is killed`,
        fix: "Upgrade to 2.10.26 or later, or give the subscriptions `transport: 'http'`. To accept the risk, set HOLDFAST_BROKER_ACCEPT_DATA_LOSS=true.",
      })
    }
    for (const edge of edges) {
      this.#edges.set(edge.name, edge)
      await this.#ensureStreamWithRetry(edge)
    }
  }

  async put(queue: Partition, message: BrokerMessage, timeoutMs: number): Promise<void> {
    const { connection, jetStream } = await this.#requireClients(queue)
    this.#rejectIfTooLarge(queue, message, connection)
    const { subject } = partitionNames(this.#settings, queue)
    const messageHeaders = headers()
    messageHeaders.set(CONTENT_TYPE_HEADER, message.type)
    const timeout = Math.min(timeoutMs, REQUEST_MS_MAX)
    const bytes = message.body.length + HEADER_BYTES
    const capacity = await this.#reserveCapacity(queue, bytes)
    try {
      await jetStream.publish(subject, message.body, { headers: messageHeaders, timeout })
    } catch (error) {
      throw this.#handleError(queue, error, timeout)
    } finally {
      capacity.release(bytes)
    }
  }

  async take(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReceivedMessage | undefined> {
    const { clock, timers } = this.#world
    const partition = this.#getPartitionState(queue)
    let message: JsMsg | undefined
    try {
      message = await this.#fetchNext(queue, waitMs, signal)
      const problem =
        message === undefined
          ? await detectStall(() => this.#getManager(queue), partition, clock.monotonicMs())
          : await detectSkip(await this.#getManager(queue), partition, message, timers)
      if (problem !== undefined) throw await this.#replaceConsumer(queue, partition, problem)
      if (message === undefined) return undefined
      partition.stallDetector.recordDelivery(clock.monotonicMs())
      return toReceivedMessage(message, partition)
    } catch (error) {
      // Release the message now, so that redelivery does not have to wait for the acknowledgement
      // timeout.
      message?.nak(UNVERIFIED_REDELIVERY_MS)
      throw isHoldfastError(error) ? error : this.#handleError(queue, error, waitMs)
    }
  }

  async close(): Promise<void> {
    await this.#clients?.connection.close()
  }

  async #fetchNext(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<JsMsg | undefined> {
    const consumer = await this.#getConsumer(queue)
    const messages = await consumer.fetch({ max_messages: 1, expires: waitMs })
    const stop = (): void => messages.stop()
    signal.addEventListener('abort', stop, { once: true })
    // The client's own timeout stops when the connection drops and may not resume after it
    // reconnects.
    const cancel = this.#world.timers.after(waitMs + REQUEST_MS_MAX, stop)
    try {
      for await (const message of messages) return message
      return undefined
    } finally {
      cancel()
      signal.removeEventListener('abort', stop)
    }
  }

  async #getManager(queue: Partition): Promise<JetStreamManager> {
    const { jetStream } = await this.#requireClients(queue)
    // Skip the account check, which would add a request for every message.
    return jetStream.jetstreamManager(false)
  }

  /** Recreates an unhealthy consumer and returns an error that describes the problem. */
  async #replaceConsumer(
    queue: Partition,
    { names }: PartitionState,
    problem: string,
  ): Promise<HoldfastError> {
    const { stream, consumer } = names
    await recreateConsumer(
      await this.#getManager(queue),
      names,
      buildConsumerConfig(this.#settings, queue),
    )
    this.#consumers.delete(`${stream} ${consumer}`)
    return new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge: queue.edge,
      detail: `${problem} in stream ${stream}, so the consumer was recreated`,
    })
  }

  #getPartitionState(queue: Partition): PartitionState {
    const names = partitionNames(this.#settings, queue)
    const partition =
      this.#partitions.get(names.subject) ??
      new PartitionState(names, this.#world.clock.monotonicMs())
    this.#partitions.set(names.subject, partition)
    return partition
  }

  async #watchStatus(connection: NatsConnection): Promise<void> {
    for await (const { type } of connection.status()) {
      if (type === 'disconnect' || type === 'staleConnection') this.#isConnected = false
      if (type === 'reconnect') this.#isConnected = true
    }
  }

  /**
   * Returns the NATS and JetStream clients. If an earlier error suggested that the edge's stream or
   * consumers no longer exist, it recreates them first.
   *
   * @throws HF_BROKER_UNAVAILABLE (effect none) while the connection is down.
   */
  async #requireClients(queue: Partition): Promise<NatsClients> {
    const { edge } = queue
    assert(this.#clients !== undefined, 'open() must be called before the queues are used')
    const { connection } = this.#clients
    if (this.#isConnected && !connection.isClosed()) {
      if (this.#edgesToRestore.has(edge)) await this.#restore(queue, connection)
      return this.#clients
    }
    throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `the connection to ${this.guarantees.name} was lost, and the client is reconnecting`,
      effect: 'none',
    })
  }

  async #getConsumer(queue: Partition): Promise<Consumer> {
    const { stream: name, consumer } = partitionNames(this.#settings, queue)
    const cached = this.#consumers.get(`${name} ${consumer}`)
    if (cached !== undefined) return cached
    const { jetStream } = await this.#requireClients(queue)
    try {
      const fetched = await jetStream.consumers.get(name, consumer)
      this.#consumers.set(`${name} ${consumer}`, fetched)
      return fetched
    } catch (error) {
      throw this.#handleError(queue, error, REQUEST_MS_MAX)
    }
  }

  async #restore(queue: Partition, connection: NatsConnection): Promise<void> {
    const edge = this.#edges.get(queue.edge)
    try {
      const manager = await jetstreamManager(connection, { timeout: REQUEST_MS_MAX })
      if (edge !== undefined)
        await ensureStream(manager, this.#settings, edge, this.#address.service)
      this.#edgesToRestore.delete(queue.edge)
      // Sequence numbers restart at 1 in a recreated stream.
      this.#partitions.clear()
    } catch (error) {
      throw this.#handleError(queue, error, REQUEST_MS_MAX)
    }
  }

  /** Creates or verifies the stream of an edge, and retries while the cluster is not ready. */
  async #ensureStreamWithRetry(edge: EventEdge): Promise<void> {
    const { clock, timers } = this.#world
    assert(this.#clients !== undefined, 'open() must be called before the queues are used')
    const { connection } = this.#clients
    const limit = Deadline.in(clock, OPEN_MS_MAX)
    for (;;) {
      try {
        const manager = await jetstreamManager(connection, { timeout: REQUEST_MS_MAX })
        return await ensureStream(manager, this.#settings, edge, this.#address.service)
      } catch (error) {
        const isPermanent = isConfigurationError(error) || isJetStreamDisabled(error, connection)
        if (isHoldfastError(error)) throw error
        if (isPermanent || limit.hasPassed()) throw this.#createSetupError(edge, error, isPermanent)
        await sleep(timers, 500)
      }
    }
  }

  #createSetupError(
    { name: edge }: EventEdge,
    cause: unknown,
    isPermanent: boolean,
  ): HoldfastError {
    const { stream } = partitionNames(this.#settings, { edge, partition: 0 })
    return new HoldfastError(isPermanent ? 'HF_BROKER_MISCONFIGURED' : 'HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `could not create stream ${stream} with ${this.#settings.replicas} replicas: ${describeError(cause)}`,
      effect: 'none',
      cause,
    })
  }

  /**
   * Reserves capacity for a message of the given size and returns the stream's capacity tracker.
   *
   * @throws HF_BROKER_FULL (effect none), HF_BROKER_UNAVAILABLE
   */
  async #reserveCapacity(queue: Partition, bytes: number): Promise<StreamCapacity> {
    const { stream } = partitionNames(this.#settings, queue)
    const capacity = this.#capacities.get(stream) ?? new StreamCapacity()
    this.#capacities.set(stream, capacity)
    if (capacity.tryReserve(bytes)) return capacity
    const manager = await this.#getManager(queue)
    const { config, state } = await manager.streams.info(stream).catch((error: unknown) => {
      throw this.#handleError(queue, error, REQUEST_MS_MAX)
    })
    capacity.refresh({ config, state }, bytes)
    if (capacity.tryReserve(bytes)) return capacity
    throw new HoldfastError('HF_BROKER_FULL', {
      edge: queue.edge,
      detail:
        `stream ${stream} holds ${state.messages} of ${config.max_msgs} messages and ` +
        `${state.bytes} of ${config.max_bytes} bytes, and 25% of each limit must stay free`,
    })
  }

  #rejectIfTooLarge({ edge }: Partition, { body }: BrokerMessage, { info }: NatsConnection): void {
    const limit = Math.min(info?.max_payload ?? Infinity, this.guarantees.messageBytesMax)
    if (body.length <= limit - HEADER_BYTES) return
    throw new HoldfastError('HF_BODY_TOO_LARGE', {
      edge,
      detail: `the message has ${body.length} bytes, but ${this.guarantees.name} accepts at most ${limit - HEADER_BYTES}`,
      fix: 'Store the data elsewhere and put a reference to it in the event.',
    })
  }

  #handleError(queue: Partition, error: unknown, waitedMs: number): HoldfastError {
    const { edge } = queue
    const { stream, consumer } = partitionNames(this.#settings, queue)
    this.#consumers.delete(`${stream} ${consumer}`)
    if (isResourceMissing(error)) this.#edgesToRestore.add(edge)
    if (isStreamFull(error)) {
      return new HoldfastError('HF_BROKER_FULL', {
        edge,
        detail: `${stream}: ${error.message}`,
        cause: error,
      })
    }
    return new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `${this.guarantees.name} did not complete the request within ${waitedMs} ms: ${describeError(error)}`,
      cause: error,
    })
  }
}

/** An upper bound on the size of a message's headers. */
const HEADER_BYTES = 1_024

function toReceivedMessage(message: JsMsg, partition: PartitionState): ReceivedMessage {
  return {
    type: message.headers?.get(CONTENT_TYPE_HEADER) ?? '',
    body: message.data,
    redeliveries: message.info.deliveryCount - 1,
    keepAlive: () => message.working(),
    ack: async () => {
      await message.ackAck({ timeout: REQUEST_MS_MAX })
      // The stream removes an acknowledged message, so the next skip check can start after it.
      partition.clearedSeq = message.seq
    },
    nack: (delayMs) => message.nak(Math.ceil(Math.min(delayMs, REDELIVERY_DELAY_MS_MAX))),
  }
}
