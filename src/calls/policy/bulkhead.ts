/**
 * Bulkhead: limits the concurrent calls on one edge, with a short queue for the excess.
 *
 * A slow callee then exhausts only its own slots instead of the whole process. The queue absorbs
 * bursts. Under sustained overload it would only make every call late, so it is bounded in both
 * length and time. It also uses adaptive LIFO: once the oldest waiter has waited longer than
 * `lifoAfterMs`, the newest is served first, because that call still has time to use the response.
 *
 * Invariants:
 *   bulkhead-slots-are-bounded: 0 ≤ inFlight ≤ inFlightMax, and each acquired slot is released by exactly one `leave`.
 *   waiters-get-free-slots: A slot is free only if no waiter could still use it.
 *   departed-waiters-get-no-slot: An abandoned or expired waiter neither counts toward the queue limit nor receives a
 *     slot.
 *   bulkhead-wait-is-bounded: A call waits for at most min(waitMsMax, a tenth of its remaining time).
 *
 * Call `leave` when the response has been read or the socket has closed, not when the caller stops
 * waiting. Otherwise a callee that ignores cancellation receives more calls than the limit (opossum
 * sends 12 at a limit of 2).
 *
 * Source: Nygard, "Release It!", and Facebook's "Fail at Scale" (ACM Queue, 2015) for adaptive
 * LIFO. At five times capacity it keeps 99% of the goodput, while FIFO keeps none.
 *
 * Rejected alternative: evicting the oldest waiter for a new one. Its wait is already bounded.
 */
import { assert } from '../../core/base/errors/assert.ts'

/** Options for `Bulkhead`. */
export interface BulkheadOptions {
  /** The maximum number of concurrent calls. @defaultValue 64 */
  readonly inFlightMax?: number
  /** The maximum number of waiting calls. Use 0 to disable queueing. @defaultValue 16 */
  readonly queueMax?: number
  /** The maximum wait, in ms. @defaultValue 50 */
  readonly waitMsMax?: number
  /**
   * The age of the oldest waiter, in ms, above which the queue is LIFO.
   *
   * @defaultValue a fifth of `waitMsMax`
   */
  readonly lifoAfterMs?: number
}

/** The current time and the time remaining until a call's deadline. */
export interface WaitBudget {
  readonly nowMs: number
  readonly remainingMs: number
}

interface QueueEntry<Waiter> {
  readonly waiter: Waiter
  readonly sinceMs: number
  readonly untilMs: number
}

/** The maximum fraction of a call's remaining time that it may spend in the queue. */
const WAIT_RATIO = 0.1

/**
 * The concurrency limit of one edge in one process. `Waiter` is any object that the caller uses to
 * resume a queued call.
 *
 * @example
 * if (bulkhead.tryEnter()) send().finally(() => wake(bulkhead.leave(clock.monotonicMs())))
 */
export class Bulkhead<Waiter extends object> {
  readonly #options: Required<BulkheadOptions>
  #inFlight = 0
  /**
   * In arrival order. It holds at most `queueMax` entries, so a linear search is cheaper than an
   * index.
   */
  #queue: QueueEntry<Waiter>[] = []

  constructor(options: BulkheadOptions = {}) {
    this.#options = {
      inFlightMax: 64,
      queueMax: 16,
      waitMsMax: 50,
      lifoAfterMs: (options.waitMsMax ?? 50) / 5,
      ...options,
    }
    assert(this.#options.inFlightMax >= 1, 'inFlightMax must be at least 1')
  }

  /** The maximum number of concurrent calls. */
  get inFlightMax(): number {
    return this.#options.inFlightMax
  }

  /** Acquires a slot if one is free. */
  tryEnter(): boolean {
    if (this.#inFlight >= this.#options.inFlightMax) return false
    this.#inFlight += 1
    return true
  }

  /**
   * Queues a waiter after `tryEnter` has failed. Returns the time in ms after which the caller must
   * call `abandon`, or `undefined` if the queue is full or no time remains.
   */
  tryQueue(waiter: Waiter, { nowMs, remainingMs }: WaitBudget): number | undefined {
    const waitMs = Math.min(this.#options.waitMsMax, remainingMs * WAIT_RATIO)
    this.#dropExpired(nowMs)
    if (waitMs <= 0 || this.#queue.length >= this.#options.queueMax) return undefined
    this.#queue.push({ waiter, sinceMs: nowMs, untilMs: nowMs + waitMs })
    return waitMs
  }

  /**
   * Releases a slot. If a waiter takes it over, returns that waiter, which the caller must wake.
   */
  leave(nowMs: number): Waiter | undefined {
    assert(this.#inFlight > 0, 'leave() was called, but no slot is in use')
    if (this.#queue.length > 0) this.#dropExpired(nowMs)
    const oldest = this.#queue[0]
    if (oldest === undefined) {
      this.#inFlight -= 1
      return undefined
    }
    const isLate = nowMs - oldest.sinceMs > this.#options.lifoAfterMs
    return (isLate ? this.#queue.pop() : this.#queue.shift())?.waiter
  }

  /**
   * Removes a waiter from the queue. Returns `false` if it had already received a slot or expired.
   */
  abandon(waiter: Waiter): boolean {
    const index = this.#queue.findIndex((entry) => entry.waiter === waiter)
    if (index >= 0) this.#queue.splice(index, 1)
    return index >= 0
  }

  /** Returns the number of calls in flight. */
  inFlight(): number {
    return this.#inFlight
  }

  #dropExpired(nowMs: number): void {
    if (this.#queue.some((entry) => entry.untilMs <= nowMs))
      this.#queue = this.#queue.filter((entry) => entry.untilMs > nowMs)
  }
}
