/**
 * Sliding window counters: a ring of time slices that expire by time, independently of traffic.
 *
 * Each slice has one row of counters. Every access first clears the expired rows, so no counts
 * survive a long idle period.
 *
 * Invariants:
 *   events-expire-with-their-slice: An event counts while its slice is one of the last `slices`: for more than (slices
 *     − 1) · sliceMs and at most slices · sliceMs.
 *   sliding-window-memory-is-fixed: Memory is fixed at construction: slices · columns counters.
 *   backward-clock-changes-no-count: A clock that stops or moves backward neither expires nor restores events.
 *
 * Source: the bucket ring of Linkerd's failure accrual.
 *
 * Rejected alternatives: an exponential average, whose time span depends on the request rate; and
 * windows that advance only with calls (cockatiel opened a circuit because of failures that were an
 * hour old).
 */
import { assert } from '../../core/base/errors/assert.ts'

/** The dimensions of a sliding window, which spans `slices` · `sliceMs` ms. */
export interface SlidingWindowOptions {
  readonly slices: number
  readonly sliceMs: number
  /** The number of event kinds that are counted separately. */
  readonly columns: number
}

/** Counts several kinds of event over a sliding time window. */
export class SlidingWindow {
  readonly #slices: number
  readonly #sliceMs: number
  readonly #columns: number
  readonly #rows: Uint32Array
  readonly #totals: Float64Array
  /** The number of the newest slice, counted from the clock's origin. */
  #newest = Number.NEGATIVE_INFINITY
  /**
   * The end time and row offset of the newest slice, cached because nearly all events fall into it.
   */
  #endMs = Number.NEGATIVE_INFINITY
  #row = 0

  constructor({ slices, sliceMs, columns }: SlidingWindowOptions) {
    assert(
      slices >= 1 && sliceMs > 0 && columns >= 1,
      'slices and columns must be at least 1, and sliceMs must be positive',
    )
    this.#slices = slices
    this.#sliceMs = sliceMs
    this.#columns = columns
    this.#rows = new Uint32Array(slices * columns)
    this.#totals = new Float64Array(columns)
  }

  /**
   * Advances the window to `nowMs`. Call it before every read or write: `counts.at(nowMs).add(0)`.
   */
  at(nowMs: number): this {
    if (nowMs >= this.#endMs) this.#advance(Math.floor(nowMs / this.#sliceMs))
    return this
  }

  /** Counts one event of the given kind in the newest slice. */
  add(column: number): void {
    const cell = this.#row + column
    this.#rows[cell] = (this.#rows[cell] ?? 0) + 1
    this.#totals[column] = (this.#totals[column] ?? 0) + 1
  }

  /** Returns the number of events of the given kind in the window. */
  total(column: number): number {
    return this.#totals[column] ?? 0
  }

  /** Resets all counts. */
  clear(): void {
    this.#rows.fill(0)
    this.#totals.fill(0)
  }

  #advance(slice: number): void {
    // After one full rotation every row has expired, so at most `slices` rows need clearing.
    const oldest = Math.max(this.#newest + 1, slice - this.#slices + 1)
    for (let each = oldest; each <= slice; each += 1) this.#clearRow(this.#rowOf(each))
    this.#newest = slice
    this.#endMs = (slice + 1) * this.#sliceMs
    this.#row = this.#rowOf(slice)
  }

  #rowOf(slice: number): number {
    // The clock's origin is arbitrary, so slice numbers can be negative.
    return (((slice % this.#slices) + this.#slices) % this.#slices) * this.#columns
  }

  #clearRow(row: number): void {
    for (let column = 0; column < this.#columns; column += 1) {
      this.#totals[column] = (this.#totals[column] ?? 0) - (this.#rows[row + column] ?? 0)
      this.#rows[row + column] = 0
    }
  }
}
