/**
 * Tracks queueing delays in the current admission window, separately for each source.
 *
 * Sources are separate so that a thousand requests that did not wait for the event loop cannot hide
 * ten that waited for a database connection.
 *
 * Invariants:
 *   largest-median-delay-counts: The result is the largest of the sources' medians over their last 64 delays, or 0
 *     without samples.
 *   delay-window-memory-is-fixed: Memory is fixed: 64 numbers per source.
 *
 * Rejected alternative: including the wait for a dependency's bulkhead. The bulkhead already
 * rejects calls to that dependency, and admission control would also reject requests that do not
 * use it.
 */

/** A queue in which work can wait before it starts. */
export type DelaySource = 'loop' | 'queue' | 'database'

const SAMPLES_MAX = 64

/** Holds the queueing delays of one window. */
export class DelayWindow {
  readonly #sources: Readonly<Record<DelaySource, Samples>> = {
    loop: new Samples(),
    queue: new Samples(),
    database: new Samples(),
  }

  /** Records how long work waited at `source`. */
  record(source: DelaySource, waitMs: number): void {
    this.#sources[source].add(waitMs)
  }

  /** Returns the largest median delay of any source, in ms. */
  medianMs(): number {
    const { loop, queue, database } = this.#sources
    return Math.max(loop.median(), queue.median(), database.median())
  }

  /** Starts a new window. */
  clear(): void {
    for (const samples of Object.values(this.#sources)) samples.clear()
  }
}

class Samples {
  readonly #ring = new Float64Array(SAMPLES_MAX)
  #count = 0

  add(value: number): void {
    this.#ring[this.#count % SAMPLES_MAX] = value
    this.#count += 1
  }

  median(): number {
    const sorted = this.#ring.slice(0, Math.min(this.#count, SAMPLES_MAX)).toSorted()
    return sorted[sorted.length >> 1] ?? 0
  }

  clear(): void {
    this.#count = 0
  }
}
