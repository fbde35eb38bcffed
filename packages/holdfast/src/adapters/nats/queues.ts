/**
 * Queues in NATS JetStream.
 *
 * Invariants:
 *   S1. `put` resolves on JetStream's own acknowledgement, which a replicated stream gives once a
 *       majority of its servers has the message.
 *   S2. `done` resolves once JetStream has acknowledged the acknowledgement: one that is lost would
 *       only be noticed when the message comes again.
 *   S3. While the connection is broken nothing is sent: what a client keeps back and sends later would
 *       overtake what the relay has decided meanwhile.
 *   S4. A consumer that passes over messages, or stands still, is made anew (`consumer-health.ts`).
 *   S5. All replicas of a stream keep the same: nothing is sent of which each would decide alone whether to keep
 *       it. So no parcel has a `Nats-Msg-Id`, which a server that was killed has forgotten where the message is
 *       done, and no stream is filled up to its bound (`stream-capacity.ts`).
 *
 * Source of S5: nats-server, pull requests 6415, 6486 and 7608. Where one replica had kept what the others took for
 * known, later acknowledgements removed the wrong messages there, and its turn as leader passed over the right ones.
 */
import {
  type Consumer,
  jetstream,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  type JsMsg,
} from '@nats-io/jetstream'
import { createInbox, headers, type NatsConnection } from '@nats-io/transport-node'
import { Deadline } from '../../time/index.ts'
import type { Parcel, Queues, Taken } from '../../messaging/index.ts'
import type { Partition } from '../../outbox/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import type { BrokerPromises, EventEdge } from '../../model/index.ts'
import { sleep, type World } from '../../world/index.ts'
import { Line, madeAnew, passedOver, standsStill } from './consumer-health.ts'
import {
  connectNats,
  isForgetful,
  isFull,
  isLost,
  isUnfit,
  isWithoutJetStream,
  type NatsAddress,
  REQUEST_MS_MAX,
  wordsOf,
} from './connection.ts'
import { consumerOf, layOut, type Layout, placeOf } from './stream-config.ts'
import { natsPromises } from './guarantees.ts'
import { Room } from './stream-capacity.ts'
import { REST_MS_MAX } from './stall-detector.ts'

/** A cluster that starts elects its leaders meanwhile; beyond this, something is wrong, in ms. */
const OPEN_MS_MAX = 30_000

/** So long a message rests of which nobody could say whether it is the next one, in ms. */
const UNCHECKED_MS = 500

const TYPE = 'Content-Type'
const ANSWER_TO = 'Holdfast-Answer-To'

/** What exists once it is connected. */
interface Connected {
  readonly connection: NatsConnection
  readonly stream: JetStreamClient
}

/** The queues of one service's edges. */
export class NatsQueues implements Queues {
  readonly promises: BrokerPromises
  readonly #world: World
  readonly #layout: Layout
  readonly #address: NatsAddress
  readonly #edges = new Map<string, EventEdge>()
  readonly #consumers = new Map<string, Consumer>()
  readonly #lines = new Map<string, Line>()
  readonly #rooms = new Map<string, Room>()
  /** Edges whose stream or consumers may be gone. */
  readonly #lost = new Set<string>()
  #connected: Connected | undefined
  #isUp = false

  constructor(world: World, layout: Layout, address: NatsAddress) {
    this.#world = world
    this.#layout = layout
    this.#address = address
    this.promises = natsPromises(layout.replicas)
  }

  /** Several servers of an old version lose acknowledged messages when one is killed. */
  get isTrusted(): boolean {
    const version = this.#connected?.connection.info?.version ?? ''
    return this.#layout.replicas === 1 || !isForgetful(version)
  }

  async open(edges: readonly EventEdge[]): Promise<void> {
    const connection = await connectNats(this.#address)
    this.#connected = { connection, stream: jetstream(connection, { timeout: REQUEST_MS_MAX }) }
    this.#isUp = true
    void this.#watch(connection)
    for (const edge of edges) {
      this.#edges.set(edge.name, edge)
      // oxlint-disable-next-line no-await-in-loop -- the first edge that cannot be laid out is named.
      await this.#layOut(edge)
    }
  }

  async put(queue: Partition, parcel: Parcel, timeoutMs: number): Promise<void> {
    const { connection, stream } = await this.#use(queue)
    this.#refuseOversized(queue, parcel, connection)
    const { subject } = placeOf(this.#layout, queue)
    const said = headers()
    said.set(TYPE, parcel.type)
    if (parcel.answerTo !== undefined) said.set(ANSWER_TO, parcel.answerTo)
    const timeout = Math.min(timeoutMs, REQUEST_MS_MAX)
    const bytes = parcel.body.length + HEADER_BYTES
    const room = await this.#roomFor(queue, bytes)
    try {
      await stream.publish(subject, parcel.body, { headers: said, timeout })
    } catch (error) {
      throw this.#failureOf(queue, error, timeout)
    } finally {
      room.landed(bytes)
    }
  }

  async take(queue: Partition, waitMs: number, signal: AbortSignal): Promise<Taken | undefined> {
    const { clock, timers } = this.#world
    const line = this.#lineOf(queue)
    let message: JsMsg | undefined
    try {
      message = await this.#next(queue, waitMs, signal)
      const ill =
        message === undefined
          ? await standsStill(() => this.#manager(queue), line, clock.monotonicMs())
          : await passedOver(await this.#manager(queue), line, message, timers)
      if (ill !== undefined) throw await this.#renewed(queue, line, ill)
      if (message === undefined) return undefined
      line.still.arrived(clock.monotonicMs())
      return takenOf(message, line)
    } catch (error) {
      // Nobody works on it, so that nobody has to wait until it is given up.
      message?.nak(UNCHECKED_MS)
      throw isHoldfastError(error) ? error : this.#failureOf(queue, error, waitMs)
    }
  }

  listen(hear: (ticket: string, body: Uint8Array) => void): string {
    assert(this.#connected !== undefined, 'queues are opened before they are used')
    const address = createInbox(this.#address.connection.inboxPrefix)
    this.#connected.connection.subscribe(`${address}.*`, {
      callback: (error, { subject, data }) => {
        if (error === null) hear(subject.slice(address.length + 1), data)
      },
    })
    return address
  }

  answer(answerTo: string, body: Uint8Array): void {
    this.#connected?.connection.publish(answerTo, body)
  }

  async close(): Promise<void> {
    await this.#connected?.connection.close()
  }

  async #next(queue: Partition, waitMs: number, signal: AbortSignal): Promise<JsMsg | undefined> {
    const consumer = await this.#consumer(queue)
    const arrivals = await consumer.fetch({ max_messages: 1, expires: waitMs })
    const stop = (): void => arrivals.stop()
    signal.addEventListener('abort', stop, { once: true })
    // The client's own limit ends with its connection, and need not come back with it.
    const cancel = this.#world.timers.after(waitMs + REQUEST_MS_MAX, stop)
    try {
      for await (const message of arrivals) return message
      return undefined
    } finally {
      cancel()
      signal.removeEventListener('abort', stop)
    }
  }

  async #manager(queue: Partition): Promise<JetStreamManager> {
    const { stream } = await this.#use(queue)
    // Without a look at the account, which would be one more question for each parcel.
    return stream.jetstreamManager(false)
  }

  /** Makes a consumer anew that is not well, and says so. */
  async #renewed(queue: Partition, { place }: Line, ill: string): Promise<HoldfastError> {
    const { stream, consumer } = place
    await madeAnew(await this.#manager(queue), place, consumerOf(this.#layout, queue))
    this.#consumers.delete(`${stream} ${consumer}`)
    return new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge: queue.edge,
      detail: `${ill} of ${stream}, and was made anew`,
    })
  }

  #lineOf(queue: Partition): Line {
    const place = placeOf(this.#layout, queue)
    const line = this.#lines.get(place.subject) ?? new Line(place, this.#world.clock.monotonicMs())
    this.#lines.set(place.subject, line)
    return line
  }

  async #watch(connection: NatsConnection): Promise<void> {
    for await (const { type } of connection.status()) {
      if (type === 'disconnect' || type === 'staleConnection') this.#isUp = false
      if (type === 'reconnect') this.#isUp = true
    }
  }

  /**
   * The connection; a stream that the broker has lost is made anew before.
   *
   * @throws HF_BROKER_UNAVAILABLE (effect none) while there is no connection
   */
  async #use(queue: Partition): Promise<Connected> {
    const { edge } = queue
    assert(this.#connected !== undefined, 'queues are opened before they are used')
    const { connection } = this.#connected
    if (this.#isUp && !connection.isClosed()) {
      if (this.#lost.has(edge)) await this.#restore(queue, connection)
      return this.#connected
    }
    throw new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `the connection to ${this.promises.name} is broken and is made again`,
      effect: 'none',
    })
  }

  async #consumer(queue: Partition): Promise<Consumer> {
    const { stream: name, consumer } = placeOf(this.#layout, queue)
    const known = this.#consumers.get(`${name} ${consumer}`)
    if (known !== undefined) return known
    const { stream } = await this.#use(queue)
    try {
      const found = await stream.consumers.get(name, consumer)
      this.#consumers.set(`${name} ${consumer}`, found)
      return found
    } catch (error) {
      throw this.#failureOf(queue, error, REQUEST_MS_MAX)
    }
  }

  async #restore(queue: Partition, connection: NatsConnection): Promise<void> {
    const edge = this.#edges.get(queue.edge)
    try {
      const manager = await jetstreamManager(connection, { timeout: REQUEST_MS_MAX })
      if (edge !== undefined) await layOut(manager, this.#layout, edge)
      this.#lost.delete(queue.edge)
      // A stream that was made anew counts from 1.
      this.#lines.clear()
    } catch (error) {
      throw this.#failureOf(queue, error, REQUEST_MS_MAX)
    }
  }

  /** Makes or verifies the stream of an edge; while the cluster is not ready, again and again. */
  async #layOut(edge: EventEdge): Promise<void> {
    const { clock, timers } = this.#world
    assert(this.#connected !== undefined, 'queues are opened before they are used')
    const { connection } = this.#connected
    const limit = Deadline.in(clock, OPEN_MS_MAX)
    for (;;) {
      try {
        // oxlint-disable-next-line no-await-in-loop -- tried again until it is done, or hopeless.
        const manager = await jetstreamManager(connection, { timeout: REQUEST_MS_MAX })
        // oxlint-disable-next-line no-await-in-loop -- as above.
        return await layOut(manager, this.#layout, edge)
      } catch (error) {
        const isHopeless = isUnfit(error) || isWithoutJetStream(error, connection)
        if (isHoldfastError(error)) throw error
        if (isHopeless || limit.hasPassed()) throw this.#unfit(edge, error, isHopeless)
        // oxlint-disable-next-line no-await-in-loop -- a cluster that elects leaders needs a moment.
        await sleep(timers, 500)
      }
    }
  }

  #unfit({ name: edge }: EventEdge, cause: unknown, isHopeless: boolean): HoldfastError {
    const { stream } = placeOf(this.#layout, { edge, part: 0 })
    return new HoldfastError(isHopeless ? 'HF_BROKER_UNFIT' : 'HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `the stream ${stream} with ${this.#layout.replicas} replicas cannot be made: ${wordsOf(cause)}`,
      effect: 'none',
      cause,
    })
  }

  /**
   * The room of a stream, in which a parcel of so many bytes is counted.
   *
   * @throws HF_BROKER_FULL (effect none), HF_BROKER_UNAVAILABLE
   */
  async #roomFor(queue: Partition, bytes: number): Promise<Room> {
    const { stream } = placeOf(this.#layout, queue)
    const room = this.#rooms.get(stream) ?? new Room()
    this.#rooms.set(stream, room)
    if (room.takes(bytes)) return room
    const manager = await this.#manager(queue)
    const { config, state } = await manager.streams.info(stream).catch((error: unknown) => {
      throw this.#failureOf(queue, error, REQUEST_MS_MAX)
    })
    room.looked({ config, state }, bytes)
    if (room.takes(bytes)) return room
    throw new HoldfastError('HF_BROKER_FULL', {
      edge: queue.edge,
      detail:
        `${stream} holds ${state.messages} of ${config.max_msgs} messages and ` +
        `${state.bytes} of ${config.max_bytes} bytes; a quarter stays free`,
    })
  }

  #refuseOversized({ edge }: Partition, { body }: Parcel, { info }: NatsConnection): void {
    const limit = Math.min(info?.max_payload ?? Infinity, this.promises.messageBytesMax)
    if (body.length <= limit - HEADER_BYTES) return
    throw new HoldfastError('HF_BODY_TOO_LARGE', {
      edge,
      detail: `${body.length} bytes, ${this.promises.name} takes ${limit - HEADER_BYTES}`,
      fix: 'Put the data into a store, and a reference to it into the event.',
    })
  }

  #failureOf(queue: Partition, error: unknown, waitedMs: number): HoldfastError {
    const { edge } = queue
    const { stream, consumer } = placeOf(this.#layout, queue)
    this.#consumers.delete(`${stream} ${consumer}`)
    if (isLost(error)) this.#lost.add(edge)
    if (isFull(error)) {
      return new HoldfastError('HF_BROKER_FULL', {
        edge,
        detail: `${stream}: ${error.message}`,
        cause: error,
      })
    }
    return new HoldfastError('HF_BROKER_UNAVAILABLE', {
      edge,
      detail: `${this.promises.name} said nothing useful within ${waitedMs} ms: ${wordsOf(error)}`,
      cause: error,
    })
  }
}

/** What the headers of a message take at most, in bytes. */
const HEADER_BYTES = 1_024

function takenOf(message: JsMsg, line: Line): Taken {
  const answerTo = message.headers?.get(ANSWER_TO) ?? ''
  return {
    type: message.headers?.get(TYPE) ?? '',
    body: message.data,
    ...(answerTo === '' ? {} : { answerTo }),
    returns: message.info.deliveryCount - 1,
    keep: () => message.working(),
    done: async () => {
      await message.ackAck({ timeout: REQUEST_MS_MAX })
      line.clearSeq = message.seq
    },
    again: (delayMs) => message.nak(Math.ceil(Math.min(delayMs, REST_MS_MAX))),
  }
}
