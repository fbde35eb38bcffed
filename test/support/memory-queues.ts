/**
 * An in-memory broker on a manual clock. It can be reliable, or lose and duplicate messages.
 */
import { assert } from '../../src/core/base/errors/assert.ts'
import type {
  BrokerMessage,
  PulledQueues,
  ReceivedMessage,
} from '../../src/extensions/brokers/queues.ts'
import type { Partition } from '../../src/core/events/outbox/partition.ts'
import type { BrokerGuarantees } from '../../src/core/model/broker-guarantees.ts'
import type { World } from '../../src/core/base/world/world.ts'

/** What the broker does with a message after acknowledging it. */
export type MessageOutcome = 'kept' | 'lost' | 'doubled'

interface StoredMessage extends BrokerMessage {
  redeliveries: number
  isTaken: boolean
}

const GUARANTEES: BrokerGuarantees = {
  name: 'an in-memory broker',
  ack: 'broker',
  durability: 'the process ends',
  order: 'per key',
  dedupeMs: 120_000,
  messageBytesMax: 1_048_576,
  notGuaranteed: [],
}

/** Queues that several services share. */
export class MemoryBroker {
  readonly #world: World
  readonly #outcomeOf: (ordinal: number) => MessageOutcome
  readonly #queues = new Map<string, StoredMessage[]>()
  /** The acknowledged message IDs. As in a real broker, they include those of lost messages. */
  readonly #knownIds = new Set<string>()
  #acknowledged = 0
  lost = 0
  deduplicated = 0

  constructor(world: World, outcomeOf: (ordinal: number) => MessageOutcome = () => 'kept') {
    this.#world = world
    this.#outcomeOf = outcomeOf
  }

  /** Returns one service's connection to the broker. */
  queues(): PulledQueues {
    return {
      guarantees: GUARANTEES,
      open: async () => {},
      close: async () => {},
      put: async (queue, message) => this.#put(queue, message),
      take: async (queue, waitMs, signal) => this.#take(queue, waitMs, signal),
    }
  }

  /** The number of stored messages. */
  get storedCount(): number {
    return [...this.#queues.values()].reduce((sum, each) => sum + each.length, 0)
  }

  #put(queue: Partition, message: BrokerMessage): void {
    if (this.#knownIds.has(message.id)) {
      this.deduplicated += 1
      return
    }
    this.#knownIds.add(message.id)
    this.#acknowledged += 1
    const outcome = this.#outcomeOf(this.#acknowledged)
    if (outcome === 'lost') this.lost += 1
    const copies = { lost: 0, kept: 1, doubled: 2 }[outcome]
    for (let copy = 0; copy < copies; copy += 1)
      this.#queueFor(queue).push({ ...message, redeliveries: 0, isTaken: false })
  }

  async #take(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReceivedMessage | undefined> {
    const waiting = this.#queueFor(queue)
    for (let waited = 0; waited < waitMs && !signal.aborted; waited += POLL_INTERVAL_MS) {
      const [first] = waiting
      if (first !== undefined && !first.isTaken) return this.#deliver(waiting, first)
      await new Promise<void>((resolve) => {
        const cancel = this.#world.timers.after(POLL_INTERVAL_MS, resolve)
        signal.addEventListener('abort', () => resolve(cancel()), { once: true })
      })
    }
    return undefined
  }

  #deliver(waiting: StoredMessage[], first: StoredMessage): ReceivedMessage {
    first.isTaken = true
    return {
      ...first,
      keepAlive: () => {},
      ack: async () => {
        assert(waiting[0] === first, 'messages are acknowledged in queue order')
        waiting.shift()
      },
      nack: (delayMs) => {
        first.redeliveries += 1
        this.#world.timers.after(delayMs, () => {
          first.isTaken = false
        })
      },
    }
  }

  #queueFor({ edge, partition }: Partition): StoredMessage[] {
    const name = `${edge}:${partition}`
    const found = this.#queues.get(name) ?? []
    this.#queues.set(name, found)
    return found
  }
}

/** The interval between two polls of a queue, in milliseconds of manual time. */
const POLL_INTERVAL_MS = 10
