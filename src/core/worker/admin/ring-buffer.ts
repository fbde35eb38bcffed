/**
 * A buffer that keeps the latest items. Readers keep their own cursors, so any number of them can
 * read it, and a slow one costs nothing.
 */

/** The items after a cursor. */
export interface Batch<T> {
  readonly items: readonly T[]
  /** The cursor for the next read. */
  readonly next: number
  /** The number of items after the cursor that had already been overwritten. */
  readonly lost: number
  readonly hasMore: boolean
}

/** Keeps the latest `capacity` items. A cursor counts the items that were added before it. */
export class RingBuffer<T> {
  readonly #capacity: number
  readonly #items: T[] = []
  #added = 0

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  add(item: T): void {
    this.#items[this.#added % this.#capacity] = item
    this.#added += 1
  }

  read(cursor: number, limit: number): Batch<T> {
    const from = Math.min(Math.max(cursor, this.#added - this.#capacity), this.#added)
    const next = Math.min(from + limit, this.#added)
    const start = from % this.#capacity
    const head = this.#items.slice(start, start + next - from)
    const items = [...head, ...this.#items.slice(0, next - from - head.length)]
    return { items, next, lost: Math.max(0, from - cursor), hasMore: next < this.#added }
  }
}
