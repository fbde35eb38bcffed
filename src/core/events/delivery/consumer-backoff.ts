/**
 * Exponential backoff for an edge whose consumer is unreachable.
 *
 * Invariants:
 *   concurrent-failures-count-once: Concurrent failures count once, so the delay grows with the length of the outage
 *     and not with load.
 *   success-resets-the-backoff: One successful delivery resets the backoff.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Clock, Random } from '../../base/world/world.ts'
import { delayMs } from './failures.ts'

/** The backoff state for the consumer of one edge. */
export class ConsumerBackoff {
  readonly #clock: Clock
  readonly #random: Random
  #failures = 0
  #until: Deadline | undefined
  #currentDelayMs = 0

  constructor(clock: Clock, random: Random) {
    this.#clock = clock
    this.#random = random
  }

  /** Returns true while nothing should be sent. */
  isActive(): boolean {
    return this.remainingMs() > 0
  }

  /** Returns the remaining delay, in milliseconds. */
  remainingMs(): number {
    return this.#until?.remainingMs() ?? 0
  }

  /** The full length of the current delay in milliseconds, or 0 if there is none. */
  get currentDelayMs(): number {
    return this.isActive() ? this.#currentDelayMs : 0
  }

  /** Starts the next delay, unless one is already running. */
  recordFailure(failure: unknown): void {
    if (this.isActive()) return
    this.#currentDelayMs = delayMs(failure, this.#failures, this.#random)
    this.#until = Deadline.in(this.#clock, this.#currentDelayMs)
    this.#failures += 1
  }

  /** Resets the backoff after a successful delivery. */
  reset(): void {
    this.#failures = 0
    this.#until = undefined
  }
}
