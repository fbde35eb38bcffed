/**
 * How many messages are sent as one: many while that goes well and fast, few after a failure.
 *
 * One request for a hundred events costs little more than one for a single event. But it is acknowledged
 * only when all of its handlers have finished, and must be repeated event by event if one of them fails.
 *
 * Invariants:
 *   N1. 1 ≤ size ≤ BATCH_SIZE_MAX.
 *   N2. A failure or a slow success halves the size; a fast success doubles it.
 *
 * Source: multiplicative decrease of TCP; the increase is multiplicative too, because a portion that
 * was too large costs one repeated delivery and no more.
 */
import { BATCH_SIZE_MAX } from '../../model/index.ts'

/** A delivery that takes longer than this delays acknowledgments too much, in ms. */
const TOOK_MS_MAX = 500

/** Bytes of the payloads of one portion: with all attributes well below the consumer's limit of 1 MiB. */
export const PORTION_BYTES_MAX = 262_144

/** The size of the next portion of one partition. */
export class Portion {
  #size = BATCH_SIZE_MAX

  get size(): number {
    return this.#size
  }

  /** All of it was acknowledged after `tookMs`. */
  succeeded(tookMs: number): void {
    if (tookMs > TOOK_MS_MAX) this.#halve()
    else this.#size = Math.min(BATCH_SIZE_MAX, this.#size * 2)
  }

  /** It was not acknowledged. */
  failed(): void {
    this.#halve()
  }

  #halve(): void {
    this.#size = Math.max(1, Math.floor(this.#size / 2))
  }
}
