/**
 * A bulkhead: at most so many calls of one edge are under way, and a few more wait for a moment.
 *
 * Intuition: the walls in a ship's hull. A callee that becomes slow fills its own compartment and not
 * the whole process. The short queue evens out bursts; under lasting overload it would only make
 * everybody late, so it has a bound in number, a bound in time, and turns round: when the oldest has
 * waited for longer than `lastInFirstAfterMs`, the newest is served first, because it is the one that
 * still has time to use the answer.
 *
 * Invariants:
 *   H1. 0 ≤ inFlight ≤ inFlightMax, and every slot that was taken is given back by one `leave`.
 *   H2. A slot is free only if nobody waits who could still use it.
 *   H3. Who gave up or waited too long takes no place: it neither fills the queue nor gets a slot.
 *   H4. Nobody waits longer than min(waitMsMax, a tenth of the time it has left).
 *
 * A slot belongs to the transport and not to the caller: call `leave` when the answer is read or the
 * socket is closed, not when the caller stopped waiting. A callee that ignores cancellation is else
 * hit by more calls than the limit (opossum: 12 at a limit of 2).
 *
 * Source: Nygard, "Release It!"; Facebook, "Fail at Scale" (ACM Queue, 2015) for the queue that turns
 * round. At five times the capacity it keeps 99 % of the goodput, where first in, first out keeps
 * none. Rejected: dropping the oldest to let a newcomer in, because its wait is already bounded.
 */
import { assert } from '../errors/index.ts'

/** The size of the compartment. */
export interface BulkheadOptions {
  /** @defaultValue 64 */
  readonly inFlightMax?: number
  /** Who may wait; 0 for nobody. @defaultValue 16 */
  readonly queueMax?: number
  /** Longest wait, in ms. @defaultValue 50 */
  readonly waitMsMax?: number
  /** Wait of the oldest after which the newest goes first, in ms. @defaultValue a fifth of `waitMsMax` */
  readonly lastInFirstAfterMs?: number
}

/** When a caller asks to wait, and how long its call may still take. */
export interface Patience {
  readonly nowMs: number
  readonly remainingMs: number
}

interface Place<Waiter> {
  readonly waiter: Waiter
  readonly sinceMs: number
  readonly untilMs: number
}

/** Of the time that is left, at most this share may be spent in the queue. */
const WAIT_SHARE = 0.1

/**
 * The compartment of one edge in one process. `Waiter` is whatever the caller wakes.
 *
 * @example
 * if (bulkhead.tryEnter()) send().finally(() => wake(bulkhead.leave(clock.monotonicMs())))
 */
export class Bulkhead<Waiter extends object> {
  readonly #options: Required<BulkheadOptions>
  #inFlight = 0
  /** In order of arrival. At most `queueMax`, so that a search costs less than any index. */
  #queue: Place<Waiter>[] = []

  constructor(options: BulkheadOptions = {}) {
    this.#options = {
      inFlightMax: 64,
      queueMax: 16,
      waitMsMax: 50,
      lastInFirstAfterMs: (options.waitMsMax ?? 50) / 5,
      ...options,
    }
    assert(this.#options.inFlightMax >= 1, 'a bulkhead lets at least one call through')
  }

  /** Takes a slot if one is free. */
  tryEnter(): boolean {
    if (this.#inFlight >= this.#options.inFlightMax) return false
    this.#inFlight += 1
    return true
  }

  /**
   * Waits for a slot after `tryEnter` said no. Gives the ms after which the caller must `abandon`, or
   * `undefined` if there is no place.
   */
  tryQueue(waiter: Waiter, { nowMs, remainingMs }: Patience): number | undefined {
    const waitMs = Math.min(this.#options.waitMsMax, remainingMs * WAIT_SHARE)
    this.#dropLate(nowMs)
    if (waitMs <= 0 || this.#queue.length >= this.#options.queueMax) return undefined
    this.#queue.push({ waiter, sinceMs: nowMs, untilMs: nowMs + waitMs })
    return waitMs
  }

  /** The transport of one call is finished. Gives the waiter that now has the slot and must be woken. */
  leave(nowMs: number): Waiter | undefined {
    assert(this.#inFlight > 0, 'a slot is given back once')
    if (this.#queue.length > 0) this.#dropLate(nowMs)
    const oldest = this.#queue[0]
    if (oldest === undefined) {
      this.#inFlight -= 1
      return undefined
    }
    const isLate = nowMs - oldest.sinceMs > this.#options.lastInFirstAfterMs
    return (isLate ? this.#queue.pop() : this.#queue.shift())?.waiter
  }

  /** The waiter gave up. `false` if it had left the queue, by a slot or by time. */
  abandon(waiter: Waiter): boolean {
    const index = this.#queue.findIndex((place) => place.waiter === waiter)
    if (index >= 0) this.#queue.splice(index, 1)
    return index >= 0
  }

  /** Calls under way. */
  inFlight(): number {
    return this.#inFlight
  }

  /** How long the oldest has waited, in ms; 0 if nobody waits. Admission reads it as a delay. */
  oldestWaitMs(nowMs: number): number {
    this.#dropLate(nowMs)
    const oldest = this.#queue[0]
    return oldest === undefined ? 0 : nowMs - oldest.sinceMs
  }

  #dropLate(nowMs: number): void {
    if (this.#queue.some((place) => place.untilMs <= nowMs))
      this.#queue = this.#queue.filter((place) => place.untilMs > nowMs)
  }
}
