/**
 * Drop-head queue: when the queue is full, decides whether to reject the new request or evict the
 * oldest one.
 *
 * Normally the new request is rejected. After a stall, however, the requests at the head have
 * almost no time left and would finish too late, while a new request still has its whole deadline.
 * In that case the head is evicted. A queue that always kept its oldest entries would waste its
 * work after every stall.
 *
 * Invariants:
 *   only-oldest-waiter-is-evicted: An evicted waiter is the oldest, is no more important than the new request, and has
 *     less than `REMAINING_RATIO` of the new request's remaining time.
 *   finding-evicts-nothing: `findEvictable` does not modify the queue. The caller decides, and removes the waiter.
 *   queue-holds-only-current-waiters: A waiter that has left is never returned. The queue holds exactly the waiters
 *     that joined and have not left.
 *
 * Source: Lakshman, Neidhardt and Ott, "The drop from front strategy" (1996). Consider a model with
 * eight slots, 10 ms jobs, a 200 ms timeout and twice the load it can handle, in which both sides
 * stall for 50 ms three times per second. Rejecting new requests achieves 82% of the possible
 * goodput, and this rule achieves 97%.
 *
 * Rejected alternatives: evicting for every new request (1 point better, but all excess load is
 * admitted only to be evicted); and LIFO (4 points worse at exactly full load).
 */

/**
 * The head is evicted only if it has less than this fraction of the new request's remaining time.
 */
const REMAINING_RATIO = 0.7

/** A request that is in the queue or is about to join it. */
export interface Waiter {
  /** The deadline, after which a response is useless. */
  readonly untilMs: number
  /** The priority. Higher values are more important. */
  readonly importance: number
}

/** Holds waiters in arrival order. */
export class DropHeadQueue<Item extends Waiter> {
  readonly #waiting = new Set<Item>()

  /** The number of waiters. */
  get length(): number {
    return this.#waiting.size
  }

  join(waiter: Item): void {
    this.#waiting.add(waiter)
  }

  /** Removes a waiter that was dequeued, evicted or canceled. */
  leave(waiter: Item): void {
    this.#waiting.delete(waiter)
  }

  /** Returns the waiter to evict for the given new request, or `undefined` if none qualifies. */
  findEvictable({ untilMs, importance }: Waiter, nowMs: number): Item | undefined {
    const [first] = this.#waiting
    if (first === undefined || first.importance > importance) return undefined
    return first.untilMs - nowMs < REMAINING_RATIO * (untilMs - nowMs) ? first : undefined
  }
}
