/**
 * A pause of an edge: a callee that names a time is left alone until it is over, by everybody.
 *
 * Intuition: `429` with `Retry-After` is not about one request, it is about the caller. Who lets only the
 * refused call wait and sends the next one at once is refused again, and keeps the callee busy with saying
 * no. So the word holds for all calls of the edge. Who has the time waits here; for all others the failure is
 * known at once.
 *
 * Invariants:
 *   Z1. Nobody is let through before each time that was named is over, or `holdMsMax` after it was named.
 *   Z2. A shorter time that is named later does not end a longer one.
 *   Z3. Who waits is let through before his own time is over, or is told at once that he will not be.
 *   Z4. At most `waitingMax` wait; each of them leaves once.
 *
 * Who waited asks again: in the meantime another time may have been named. Those who wait are spread a
 * little past the end, as retries are, or all of them would come in one moment.
 *
 * Source: RFC 9110, 10.2.3; RFC 6585, 4. Rejected: to slow down by what was refused (the throttle of the
 * SRE book), which guesses what this callee has said.
 */
import { assert } from '../errors/index.ts'
import { pacedMs } from './backoff.ts'
import type { Draw } from './jitter.ts'

/** How far a callee's word goes. */
export interface PauseOptions {
  /** The longest time that one word can hold the edge, in ms. */
  readonly holdMsMax: number
  /** Calls that wait at once. */
  readonly waitingMax: number
}

/** The pause of one edge in one process. */
export class Pause {
  readonly #options: PauseOptions
  #untilMs = Number.NEGATIVE_INFINITY
  #waiting = 0

  constructor(options: PauseOptions) {
    this.#options = options
  }

  /** The callee named a time. */
  hold({ retryAfterMs, nowMs }: { readonly retryAfterMs: number; readonly nowMs: number }): void {
    const heldMs = Math.min(retryAfterMs, this.#options.holdMsMax)
    this.#untilMs = Math.max(this.#untilMs, nowMs + heldMs)
  }

  /** How long the pause still lasts, in ms; 0 if there is none. */
  leftMs(nowMs: number): number {
    return Math.max(0, this.#untilMs - nowMs)
  }

  /** How many wait. */
  waiting(): number {
    return this.#waiting
  }

  /** How long to wait, in ms; `undefined` if that is too long, or too many wait. One `leave` for each wait. */
  tryWait(
    { nowMs, remainingMs }: { readonly nowMs: number; readonly remainingMs: number },
    draw: Draw,
  ): number | undefined {
    const waitMs = pacedMs({ afterMs: this.leftMs(nowMs), roll: draw() })
    if (waitMs >= remainingMs || this.#waiting >= this.#options.waitingMax) return undefined
    this.#waiting += 1
    return waitMs
  }

  /** Does not wait any more. */
  leave(): void {
    assert(this.#waiting > 0, 'Z4: who leaves has waited')
    this.#waiting -= 1
  }
}
