/**
 * A simulated message broker, which can be configured to lose, duplicate and reorder messages.
 *
 * Real brokers occasionally lose acknowledged messages, for example when a follower is promoted or
 * a disk fails. An edge that trusts the broker's acknowledgment then loses events. An edge with
 * `transport: 'http'` does not.
 *
 * Invariants:
 *   reliable-broker-keeps-messages: A reliable broker stores each acknowledged message until a consumer completes it,
 *     and delivers in order.
 *   crash-redelivers-held-messages: Messages that a process held when it crashed are redelivered.
 *   broker-anomalies-are-faults: Each loss, duplicate or reordering is a fault. It is named after its edge, is
 *     determined by the seed, and never fires in the recovery phase.
 *   monitors-see-broker-deliveries: Monitors observe deliveries from the broker just as they observe network requests.
 *   rebalance-is-a-fault: A rebalance is also a fault. It takes a queue from a consumer that is handling a message, and
 *     ignores its acknowledgment. The next consumer starts a few messages earlier, in order.
 *
 * Processes reach the broker over a separate network, which adds latency but never loses messages.
 */
import {
  type Broker,
  type BrokerFactory,
  type BrokerMessage,
  type Partition,
  createQueuedBroker,
  type Queues,
  type ReceivedMessage,
  type BrokerGuarantees,
  type WireHandler,
} from 'holdfast/internal'
import { never } from '../kernel/current-process.ts'
import { randomFor } from '../kernel/prng.ts'
import type { FaultKind, Faults } from '../kernel/faults/fault.ts'
import type { Monitor } from '../kernel/monitor.ts'
import type { Incarnation } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** Whether the broker is reliable, or may lose, duplicate and reorder messages, and rebalance. */
export type BrokerMode = 'reliable' | 'faulty'

const GUARANTEES: BrokerGuarantees = {
  name: 'a simulated broker',
  ack: 'broker',
  durability: 'may lose acknowledged messages',
  order: 'per key',
  dedupeMs: 0,
  messageBytesMax: 1_048_576,
  notGuaranteed: [],
}

/** The one-way latency to the broker, in microseconds. */
const LATENCY_US = { min: 200, max: 3_000 }

/** The number of acknowledged messages that a rebalance delivers again. */
const UNCOMMITTED_MAX = 2

interface StoredMessage extends BrokerMessage {
  redeliveries: number
  /** The process that holds the message, or `'delayed'` while it waits for redelivery. */
  heldBy: Incarnation | 'delayed' | undefined
}

/** A process that is waiting for the next message in a queue. */
interface Waiter {
  readonly incarnation: Incarnation
  /** Returns false if the process is no longer waiting. */
  readonly take: (delivery: ReceivedMessage | undefined) => boolean
}

interface PartitionQueue {
  readonly name: string
  readonly edge: string
  readonly messages: StoredMessage[]
  /** The last acknowledged messages, whose offsets a consumer may not have committed yet. */
  uncommitted: readonly StoredMessage[]
  readonly waiters: Set<Waiter>
}

/** The message broker of one run. */
export class SimulatedBroker {
  readonly #seed: number
  readonly #scheduler: Scheduler
  readonly #faults: Faults
  readonly #monitor: Monitor
  readonly #mode: BrokerMode
  readonly #stores = new Map<string, PartitionQueue>()
  readonly #ordinals = new Map<string, number>()

  constructor(options: {
    readonly seed: number
    readonly scheduler: Scheduler
    readonly faults: Faults
    readonly monitor: Monitor
    readonly mode: BrokerMode
  }) {
    this.#seed = options.seed
    this.#scheduler = options.scheduler
    this.#faults = options.faults
    this.#monitor = options.monitor
    this.#mode = options.mode
  }

  /** Returns the broker factory for the service that runs in `incarnation`. */
  connect(incarnation: Incarnation): BrokerFactory {
    const withMonitoring = (inbox: WireHandler): WireHandler => {
      return async (request) => {
        const { method, path, headers, readBody } = request
        const body = await readBody(GUARANTEES.messageBytesMax)
        const observed = {
          from: incarnation,
          target: incarnation.process,
          request: { method, path, headers, body },
        }
        this.#monitor.onServe?.(observed, incarnation)
        return inbox(request)
      }
    }
    return (serviceContext) =>
      withInbox(createQueuedBroker(serviceContext, this.#createQueues(incarnation)), withMonitoring)
  }

  /** Describes the messages that are still stored, for liveness reports. */
  get pendingWork(): readonly string[] {
    const count = [...this.#stores.values()].reduce((sum, { messages }) => sum + messages.length, 0)
    return count === 0 ? [] : [`the broker still holds ${count} messages`]
  }

  /** Redelivers the messages that a crashed process held. */
  onCrash(incarnation: Incarnation): void {
    for (const store of this.#stores.values()) {
      for (const waiter of store.waiters)
        if (waiter.incarnation === incarnation) store.waiters.delete(waiter)
      for (const message of store.messages.filter(({ heldBy }) => heldBy === incarnation)) {
        message.heldBy = undefined
        message.redeliveries += 1
      }
      this.#deliverNext(store)
    }
  }

  #createQueues(incarnation: Incarnation): Queues {
    return {
      guarantees: GUARANTEES,
      open: async () => {},
      close: async () => {},
      put: async (queue, message) => this.#put(incarnation, queue, message),
      take: async (queue, waitMs, signal) => this.#take(incarnation, queue, { waitMs, signal }),
    }
  }

  async #put(
    incarnation: Incarnation,
    { edge, partition }: Partition,
    message: BrokerMessage,
  ): Promise<void> {
    if (incarnation.isDead) return never()
    const ordinal = this.#nextOrdinal(edge)
    const store = this.#getStore(edge, partition)
    return new Promise((resolve) => {
      this.#afterLatency(`put ${edge}#${ordinal}`, () => {
        this.#append(store, message, { edge, ordinal })
        this.#deliverNext(store)
        this.#afterLatency(`kept ${edge}#${ordinal}`, resolve, incarnation)
      })
    })
  }

  /**
   * Stores a message. A faulty broker may drop it, duplicate it, or insert it before the previous
   * one.
   */
  #append(
    { messages, name }: PartitionQueue,
    message: BrokerMessage,
    { edge, ordinal }: { readonly edge: string; readonly ordinal: number },
  ): void {
    const fires = (kind: FaultKind): boolean =>
      this.#mode === 'faulty' && this.#faults.maybeInject(kind, edge, ordinal)
    const copy = (): StoredMessage => ({ ...message, redeliveries: 0, heldBy: undefined })
    this.#scheduler.note('broker', 'store', `${name} ${message.body.length} B`)
    if (fires('broker-loss')) return
    const at = fires('broker-reorder') ? Math.max(0, messages.length - 1) : messages.length
    messages.splice(at, 0, copy())
    if (fires('broker-duplicate')) messages.push(copy())
  }

  async #take(
    incarnation: Incarnation,
    { edge, partition }: Partition,
    { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<ReceivedMessage | undefined> {
    if (incarnation.isDead) return never()
    if (signal.aborted) return undefined
    const store = this.#getStore(edge, partition)
    return new Promise((resolve) => {
      let isWaiting = true
      const stopWaiting = (): void => void waiter.take(undefined)
      const label = `take timeout ${store.name}`
      const cancel = this.#scheduler.at({
        afterUs: waitMs * 1_000,
        actor: incarnation,
        label,
        recurs: 'poll',
        run: stopWaiting,
      })
      const take = (delivery: ReceivedMessage | undefined): boolean => {
        if (!isWaiting) return false
        isWaiting = false
        cancel()
        signal.removeEventListener('abort', stopWaiting)
        store.waiters.delete(waiter)
        resolve(delivery)
        return true
      }
      const waiter = { incarnation, take }
      store.waiters.add(waiter)
      signal.addEventListener('abort', stopWaiting, { once: true })
      this.#deliverNext(store)
    })
  }

  /**
   * Delivers the first message to the longest-waiting process, unless the message is held or
   * delayed.
   */
  #deliverNext(store: PartitionQueue): void {
    const [first] = store.messages
    const [waiter] = store.waiters
    if (first === undefined || first.heldBy !== undefined || waiter === undefined) return
    store.waiters.delete(waiter)
    first.heldBy = waiter.incarnation
    const arrive = (): void => {
      if (!waiter.take(this.#createDelivery(store, first))) this.#release(store, first)
      else this.#maybeRebalance(store, first)
    }
    this.#afterLatency(`take ${store.name}`, arrive, waiter.incarnation)
  }

  /** Replaces the held message with a copy, which its previous holder cannot acknowledge (rebalance-is-a-fault). */
  #maybeRebalance(store: PartitionQueue, held: StoredMessage): void {
    const { edge, messages } = store
    if (this.#mode !== 'faulty') return
    if (!this.#faults.maybeInject('broker-rebalance', edge, this.#nextOrdinal(`rebalance ${edge}`)))
      return
    const copy = (each: StoredMessage): StoredMessage => ({ ...each, heldBy: undefined })
    messages.splice(messages.indexOf(held), 1, ...[...store.uncommitted, held].map(copy))
    store.uncommitted = []
    this.#deliverNext(store)
  }

  /** Releases a message so that it is redelivered. */
  #release(store: PartitionQueue, message: StoredMessage): void {
    message.heldBy = undefined
    message.redeliveries += 1
    this.#deliverNext(store)
  }

  #createDelivery(store: PartitionQueue, message: StoredMessage): ReceivedMessage {
    return {
      ...message,
      keepAlive: () => {},
      ack: async () => {
        const at = store.messages.indexOf(message)
        if (at >= 0)
          store.uncommitted = [...store.uncommitted, ...store.messages.splice(at, 1)].slice(
            -UNCOMMITTED_MAX,
          )
        this.#deliverNext(store)
      },
      nack: (delayMs) => {
        message.redeliveries += 1
        message.heldBy = 'delayed'
        const run = (): void => {
          message.heldBy = undefined
          this.#deliverNext(store)
        }
        this.#scheduler.at({ afterUs: delayMs * 1_000, label: `again ${store.name}`, run })
      },
    }
  }

  #getStore(edge: string, part: number): PartitionQueue {
    const name = `${edge}:${part}`
    const store = this.#stores.get(name) ?? {
      name,
      edge,
      uncommitted: [],
      messages: [],
      waiters: new Set(),
    }
    this.#stores.set(name, store)
    return store
  }

  #nextOrdinal(name: string): number {
    const ordinal = Math.max(this.#ordinals.get(name) ?? 0, this.#faults.firstOrdinal)
    this.#ordinals.set(name, ordinal + 1)
    return ordinal
  }

  #afterLatency(name: string, run: () => void, actor?: Incarnation): void {
    const { min, max } = LATENCY_US
    const part = randomFor(
      this.#seed,
      `broker latency ${name}`,
      this.#nextOrdinal(`round trip ${name}`),
    )
    this.#scheduler.at({ afterUs: min + part * (max - min), actor, label: `broker ${name}`, run })
  }
}

/** Returns the same broker with `wrap` applied to the handler that receives its deliveries. */
function withInbox(broker: Broker, wrap: (inbox: WireHandler) => WireHandler): Broker {
  const { receiver } = broker
  return {
    ...broker,
    ...(receiver && {
      receiver: { ...receiver, start: async (inbox) => receiver.start(wrap(inbox)) },
    }),
  }
}
