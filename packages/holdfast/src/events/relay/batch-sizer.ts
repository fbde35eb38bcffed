/**
 * Adaptive batch sizing: batches grow while deliveries succeed quickly, and shrink after a failure.
 *
 * One request for a hundred events costs little more than one for a single event. However, it is
 * acknowledged only when all of its handlers have finished, and must be repeated event by event if
 * one of them fails.
 *
 * Invariants:
 *   N1. 1 ≤ size ≤ BATCH_SIZE_MAX.
 *   N2. A failure or a slow success halves the size, and a fast success doubles it. A batch whose
 *       handlers can all run at once may take longer, because a smaller one would be no faster.
 *
 * Based on TCP's multiplicative decrease. The increase is multiplicative too, because an oversized
 * batch costs only one repeated delivery.
 */
import { BATCH_SIZE_MAX, DELIVERY_MS_MAX } from '../../model/index.ts'

/** A delivery that takes longer than this delays acknowledgments too much. */
const SLOW_DELIVERY_MS = 500

/** A batch of twice the size still ends before its deadline. */
const SLOW_PARALLEL_DELIVERY_MS = DELIVERY_MS_MAX / 3

/**
 * The maximum total payload size of a batch. With all attributes added, it stays well below the
 * consumer's 1 MiB limit.
 */
export const BATCH_BYTES_MAX = 262_144

/** Tracks the size of the next batch of one partition. */
export class BatchSizer {
  readonly #parallelSize: number
  #size = BATCH_SIZE_MAX

  /** `parallelSize` is the number of events that the consumer is expected to handle at once. */
  constructor(parallelSize = 1) {
    this.#parallelSize = parallelSize
  }

  get size(): number {
    return this.#size
  }

  /** Records that a batch was acknowledged after `durationMs`. */
  recordSuccess(durationMs: number): void {
    const slowMs = this.#size <= this.#parallelSize ? SLOW_PARALLEL_DELIVERY_MS : SLOW_DELIVERY_MS
    if (durationMs > slowMs) this.#halve()
    else this.#size = Math.min(BATCH_SIZE_MAX, this.#size * 2)
  }

  /** Records that a batch was not acknowledged. */
  recordFailure(): void {
    this.#halve()
  }

  #halve(): void {
    this.#size = Math.max(1, Math.floor(this.#size / 2))
  }
}
