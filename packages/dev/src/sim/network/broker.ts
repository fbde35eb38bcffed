/**
 * A simulated broker: queues that keep messages between services, and lie if the scenario says so.
 *
 * Intuition: a broker that loses what it acknowledged is rare and real (a follower is promoted, a disk goes).
 * An edge that believes it loses events; one that waits for its consumer's own word, end to end, does not.
 *
 * Invariants:
 *   B1. An honest broker keeps what it acknowledged until it is done, and hands it out in its order.
 *   B2. Whatever a process had taken when it died is handed out again.
 *   B3. A lie is a fault: it has the name of its edge, fires by the seed, and none fires in the calm.
 *   B4. The ledger sees what a service is handed, as it sees what the network brings.
 *
 * It is reached over a network of its own, in which messages take time but none is lost.
 */
import {
  type Broker,
  type BrokerOf,
  type Parcel,
  type Partition,
  queuedBroker,
  type Queues,
  type Taken,
  type BrokerPromises,
  type WireHandler,
} from 'holdfast/internal'
import { never } from '../current-process.ts'
import { chance } from '../prng.ts'
import type { FaultKind, Faults } from '../faults/fault.ts'
import type { Monitor } from '../monitors/observed-message.ts'
import type { Incarnation } from '../process/process.ts'
import type { Schedule } from '../time/scheduler.ts'

/** How it keeps its word. */
export type Honesty = 'honest' | 'lying'

const PROMISES: BrokerPromises = {
  name: 'a simulated broker',
  acknowledged: 'broker',
  durability: 'it lies',
  order: 'per key',
  dedupeMs: 0,
  messageBytesMax: 1_048_576,
  notPromised: [],
}

/** One way to the broker, in µs. */
const WAY_US = { min: 200, max: 3_000 }

interface Kept extends Parcel {
  returns: number
  /** Who has it now, or until when it rests. */
  takenBy: Incarnation | 'rests' | undefined
}

/** A process that waits for the next parcel of a queue. */
interface Waiter {
  readonly by: Incarnation
  /** False if it no longer waited. */
  readonly take: (taken: Taken | undefined) => boolean
}

interface Store {
  readonly name: string
  readonly parcels: Kept[]
  readonly waiters: Set<Waiter>
}

/** The broker of one world. */
export class SimulatedBroker {
  readonly #seed: number
  readonly #schedule: Schedule
  readonly #faults: Faults
  readonly #ledger: Monitor
  readonly #honesty: Honesty
  readonly #stores = new Map<string, Store>()
  readonly #ears = new Map<string, (ticket: string, body: Uint8Array) => void>()
  readonly #ordinals = new Map<string, number>()

  constructor(options: {
    readonly seed: number
    readonly schedule: Schedule
    readonly faults: Faults
    readonly ledger: Monitor
    readonly honesty: Honesty
  }) {
    this.#seed = options.seed
    this.#schedule = options.schedule
    this.#faults = options.faults
    this.#ledger = options.ledger
    this.#honesty = options.honesty
  }

  /** The broker as the service of one incarnation has it. */
  of(by: Incarnation): BrokerOf {
    const seen = (inbox: WireHandler): WireHandler => {
      return async (request) => {
        const { method, path, headers, readBody } = request
        const body = await readBody(PROMISES.messageBytesMax)
        const sight = { from: by, target: by.process, request: { method, path, headers, body } }
        this.#ledger.served?.(sight, by)
        return inbox(request)
      }
    }
    return (site) => withInbox(queuedBroker(site, this.#queuesOf(by)), seen)
  }

  /** What it still keeps, in words. */
  get kept(): readonly string[] {
    const count = [...this.#stores.values()].reduce((sum, { parcels }) => sum + parcels.length, 0)
    return count === 0 ? [] : [`the broker keeps ${count} parcels`]
  }

  /** What the dead had taken is handed out again, and nobody answers them. */
  died(by: Incarnation): void {
    this.#ears.delete(by.name)
    for (const store of this.#stores.values()) {
      for (const waiter of store.waiters) if (waiter.by === by) store.waiters.delete(waiter)
      for (const parcel of store.parcels.filter(({ takenBy }) => takenBy === by)) {
        parcel.takenBy = undefined
        parcel.returns += 1
      }
      this.#handOut(store)
    }
  }

  #queuesOf(by: Incarnation): Queues {
    return {
      promises: PROMISES,
      open: async () => {},
      close: async () => {
        this.#ears.delete(by.name)
      },
      put: async (queue, parcel) => this.#put(by, queue, parcel),
      take: async (queue, waitMs, signal) => this.#take(by, queue, { waitMs, signal }),
      listen: (hear) => {
        this.#ears.set(by.name, hear)
        return by.name
      },
      answer: (answerTo, body) => {
        const at = answerTo.lastIndexOf('.')
        const [address, ticket] = [answerTo.slice(0, at), answerTo.slice(at + 1)]
        this.#after('answer', () => this.#ears.get(address)?.(ticket, body))
      },
    }
  }

  async #put(by: Incarnation, { edge, part }: Partition, parcel: Parcel): Promise<void> {
    if (by.isDead) return never()
    const ordinal = this.#next(edge)
    const store = this.#storeOf(edge, part)
    return new Promise((resolve) => {
      this.#after(`put ${edge}#${ordinal}`, () => {
        this.#keep(store, parcel, { edge, ordinal })
        this.#handOut(store)
        this.#after(`kept ${edge}#${ordinal}`, resolve, by)
      })
    })
  }

  /** Keeps a parcel: not at all, once, twice, or in front of the one before it. */
  #keep(
    { parcels, name }: Store,
    parcel: Parcel,
    { edge, ordinal }: { readonly edge: string; readonly ordinal: number },
  ): void {
    const lies = (kind: FaultKind): boolean =>
      this.#honesty === 'lying' && this.#faults.fires(kind, edge, ordinal)
    const copy = (): Kept => ({ ...parcel, returns: 0, takenBy: undefined })
    this.#schedule.note('broker', 'keeps', `${name} ${parcel.body.length} B`)
    if (lies('broker-loss')) return
    const at = lies('broker-reorder') ? Math.max(0, parcels.length - 1) : parcels.length
    parcels.splice(at, 0, copy())
    if (lies('broker-duplicate')) parcels.push(copy())
  }

  async #take(
    by: Incarnation,
    { edge, part }: Partition,
    { waitMs, signal }: { readonly waitMs: number; readonly signal: AbortSignal },
  ): Promise<Taken | undefined> {
    if (by.isDead) return never()
    if (signal.aborted) return undefined
    const store = this.#storeOf(edge, part)
    return new Promise((resolve) => {
      let isWaiting = true
      const giveUp = (): void => void waiter.take(undefined)
      const label = `take timeout ${store.name}`
      const cancel = this.#schedule.at({ afterUs: waitMs * 1_000, actor: by, label, run: giveUp })
      const take = (taken: Taken | undefined): boolean => {
        if (!isWaiting) return false
        isWaiting = false
        cancel()
        signal.removeEventListener('abort', giveUp)
        store.waiters.delete(waiter)
        resolve(taken)
        return true
      }
      const waiter = { by, take }
      store.waiters.add(waiter)
      signal.addEventListener('abort', giveUp, { once: true })
      this.#handOut(store)
    })
  }

  /** Hands the first parcel to whoever has waited longest, unless somebody has it. */
  #handOut(store: Store): void {
    const [first] = store.parcels
    const [waiter] = store.waiters
    if (first === undefined || first.takenBy !== undefined || waiter === undefined) return
    store.waiters.delete(waiter)
    first.takenBy = waiter.by
    const arrive = (): void => {
      if (!waiter.take(this.#taken(store, first))) this.#giveBack(store, first)
    }
    this.#after(`take ${store.name}`, arrive, waiter.by)
  }

  /** Nobody has it any more, so that it is handed out again. */
  #giveBack(store: Store, parcel: Kept): void {
    parcel.takenBy = undefined
    parcel.returns += 1
    this.#handOut(store)
  }

  #taken(store: Store, parcel: Kept): Taken {
    return {
      ...parcel,
      keep: () => {},
      done: async () => {
        const at = store.parcels.indexOf(parcel)
        if (at >= 0) store.parcels.splice(at, 1)
        this.#handOut(store)
      },
      again: (delayMs) => {
        parcel.returns += 1
        parcel.takenBy = 'rests'
        const run = (): void => {
          parcel.takenBy = undefined
          this.#handOut(store)
        }
        this.#schedule.at({ afterUs: delayMs * 1_000, label: `again ${store.name}`, run })
      },
    }
  }

  #storeOf(edge: string, part: number): Store {
    const name = `${edge}:${part}`
    const store = this.#stores.get(name) ?? { name, parcels: [], waiters: new Set() }
    this.#stores.set(name, store)
    return store
  }

  #next(what: string): number {
    const ordinal = this.#ordinals.get(what) ?? 0
    this.#ordinals.set(what, ordinal + 1)
    return ordinal
  }

  #after(what: string, run: () => void, actor?: Incarnation): void {
    const { min, max } = WAY_US
    const part = chance(this.#seed, `way to the broker ${what}`, this.#next(`way ${what}`))
    this.#schedule.at({ afterUs: min + part * (max - min), actor, label: `broker ${what}`, run })
  }
}

/** The same broker, but that what it hands to the service passes `through`. */
function withInbox(broker: Broker, through: (inbox: WireHandler) => WireHandler): Broker {
  const { promises, intake } = broker
  return {
    promises,
    deliver: async (...given) => broker.deliver(...given),
    deliverAll: async (...given) => broker.deliverAll?.(...given),
    ...(intake && {
      intake: { ...intake, start: async (inbox) => intake.start(through(inbox)) },
    }),
  }
}
