/**
 * Decides how many requests the work queue may have in flight for each subscription of an edge, and how many events
 * a request carries. It does no I/O.
 *
 * Invariants:
 *   subscriptions-keep-minimum-slots: A subscription has at least `SLOTS_PER_HANDLER` slots, whatever the others do.
 *   busy-subscriptions-share-one-allowance: Subscriptions that only the consumer's pool limits divide one allowance
 *     while they are busy. Otherwise the backlogs of many would wait for a connection until they time out.
 */
import type { Clock } from '../../base/world/world.ts'
import { BATCH_SIZE_MAX } from '../../model/batch-subscription.ts'
import { producerOf } from '../../model/event-edge.ts'
import { BATCH_WAIT } from '../envelope/results.ts'
import { ASSUMED_CONCURRENCY, type EdgeSender } from './edge-sender.ts'

/** The second slot keeps a handler busy while results are stored. */
const SLOTS_PER_HANDLER = 2

/** A request is slow once it has lasted this long for each of its events. */
const SLOW_EVENT_MS = 100

/**
 * The factor by which the size of a batch can grow. A crash counts only against the first event of a key, so the cause
 * is found only once it is first. Small batches after each crash complete the events that are ahead of it.
 */
const BATCH_GROWTH_MAX = 4

/** The slots of one edge. Its methods identify a subscription by its event type. */
export class SubscriptionSlots {
  /** The declared types. */
  readonly types: readonly string[]
  readonly sender: EdgeSender
  readonly #clock: Clock
  /** False for a single subscription, and for publishing to a broker, where no type can hold up another. */
  readonly #hasSiblings: boolean
  /** The requests in flight, for each type that has any. */
  readonly #requests = new Map<string, Set<{ readonly slowFromMs: number }>>()
  readonly #batchSizes = new Map<string, number>()

  constructor(sender: EdgeSender, clock: Clock) {
    const { edge } = sender
    this.#hasSiblings = edge.events.length > 1 && !sender.isPublishing
    this.types = edge.events.map((name) => `${producerOf(edge)}.${name}`)
    this.sender = sender
    this.#clock = clock
  }

  /** Returns the slots of a type, which another release may have declared. */
  count(type: string): number {
    const { concurrency, instances } = this.sender
    const isSibling = this.#hasSiblings && this.types.includes(type)
    const own = isSibling ? this.sender.ownConcurrencyOf(type) : concurrency
    if (own !== undefined) return SLOTS_PER_HANDLER * own * instances
    const busy = [...this.#requests.keys()].filter(
      (each) => this.sender.ownConcurrencyOf(each) === undefined,
    )
    // An idle subscription begins with the minimum, because all of them may become busy in the same claim.
    if (!busy.some((each) => each === type)) return SLOTS_PER_HANDLER
    return SLOTS_PER_HANDLER * Math.ceil((ASSUMED_CONCURRENCY * instances) / busy.length)
  }

  /** Returns those of `types` whose handlers are all taken by slow requests. Their events would hold up a batch. */
  findSlow(): ReadonlySet<string> {
    const nowMs = this.#clock.monotonicMs()
    const isSlow = (type: string): boolean => {
      const slow = [...(this.#requests.get(type) ?? [])].filter((each) => each.slowFromMs < nowMs)
      return slow.length > 0 && slow.length * SLOTS_PER_HANDLER >= this.count(type)
    }
    return new Set(this.#hasSiblings ? this.types.filter(isSlow) : [])
  }

  /** Counts a request as in flight while `work` runs. `work` calls `onSend` with the number of its events. */
  async track<T>(type: string, work: (onSend: (events: number) => void) => Promise<T>): Promise<T> {
    const request = { slowFromMs: Infinity }
    const requests = this.#requests.get(type) ?? new Set()
    this.#requests.set(type, requests.add(request))
    try {
      return await work((events) => {
        request.slowFromMs = this.#clock.monotonicMs() + events * SLOW_EVENT_MS
      })
    } finally {
      requests.delete(request)
      if (requests.size === 0) this.#requests.delete(type)
    }
  }

  /** Returns the number of events that the consumer would finish in half of `BATCH_WAIT`. */
  batchSizeOf(type: string): number {
    return this.#batchSizes.get(type) ?? 1
  }

  /** Adapts the size to a request that has completed `done` events. */
  recordBatch(type: string, done: number, durationMs: number): void {
    const fitting = Math.floor((done * BATCH_WAIT.ms) / 2 / Math.max(1, durationMs))
    const size = Math.min(BATCH_SIZE_MAX, BATCH_GROWTH_MAX * this.batchSizeOf(type), fitting)
    this.#batchSizes.set(type, Math.max(1, size))
  }
}
