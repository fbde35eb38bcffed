/**
 * A hash set of fixed-width integer tuples, used to record the configurations that a search has
 * visited.
 *
 * A search stores millions of small tuples. As strings in a `Set`, each would take about 100 bytes
 * and add garbage collection work. This set stores them contiguously in one typed array, with a
 * separate hash table of positions. Tuples are compared in full, so hash collisions cannot affect
 * the result.
 *
 * Invariants:
 *   tuples-are-added-once: `add` returns true exactly once for each tuple.
 *   table-stays-half-empty: The table is at most half full, so a lookup takes two probes on average.
 *   growth-is-reserved-first: Memory is reserved from the budget before the set grows. If the reservation fails,
 *     nothing is added.
 */
import { FNV_OFFSET_BASIS, fnv1aStep } from 'holdfast/internal'
import type { SearchBudget } from './search-limits.ts'

const INITIAL_CAPACITY = 64

/** A set of tuples whose memory is charged to a budget. */
export class TupleSet {
  readonly #width: number
  readonly #budget: SearchBudget
  #tuples: Int32Array = new Int32Array(0)
  /** Each slot holds a tuple's position plus one, or 0 if it is empty. */
  #table: Int32Array = new Int32Array(0)
  #size = 0
  #bytes = 0

  constructor(width: number, budget: SearchBudget) {
    this.#width = width
    this.#budget = budget
  }

  get size(): number {
    return this.#size
  }

  /** Adds the tuple. Returns false if it is already present or the memory budget is exhausted. */
  add(tuple: Int32Array): boolean {
    if (this.#size * 2 >= this.#table.length && !this.#grow()) return false
    const slot = this.#findSlot(tuple, 0)
    if (this.#table[slot] !== 0) return false
    this.#tuples.set(tuple, this.#size * this.#width)
    this.#table[slot] = ++this.#size
    return true
  }

  /** Calls `visit` for each tuple with the backing array and the tuple's offset in it. */
  forEach(visit: (tuples: Int32Array, offset: number) => void): void {
    for (let index = 0; index < this.#size; index++) visit(this.#tuples, index * this.#width)
  }

  /** Empties the set and releases its memory. */
  clear(): void {
    this.#budget.release(this.#bytes)
    this.#tuples = new Int32Array(0)
    this.#table = new Int32Array(0)
    this.#size = 0
    this.#bytes = 0
  }

  /**
   * Returns the slot that holds the tuple at `offset` in `source`, or the empty slot where it
   * belongs.
   */
  #findSlot(source: Int32Array, offset: number): number {
    const mask = this.#table.length - 1
    let slot = hash(source, offset, this.#width) & mask
    for (;;) {
      const position = this.#table[slot] ?? 0
      if (position === 0 || this.#equalsAt(position - 1, source, offset)) return slot
      slot = (slot + 1) & mask
    }
  }

  #equalsAt(index: number, source: Int32Array, offset: number): boolean {
    const start = index * this.#width
    for (let i = 0; i < this.#width; i++)
      if (this.#tuples[start + i] !== source[offset + i]) return false
    return true
  }

  #grow(): boolean {
    const capacity = Math.max(INITIAL_CAPACITY, this.#table.length)
    const bytes = 4 * (capacity * this.#width + capacity * 2)
    if (!this.#budget.tryReserve(bytes)) return false
    const previous = this.#tuples
    this.#budget.release(this.#bytes)
    this.#bytes = bytes
    this.#tuples = new Int32Array(capacity * this.#width)
    this.#tuples.set(previous)
    this.#table = new Int32Array(capacity * 2)
    for (let index = 0; index < this.#size; index++)
      this.#table[this.#findSlot(this.#tuples, index * this.#width)] = index + 1
    return true
  }
}

/** FNV-1a over integers, with a final mixing step so that similar tuples do not cluster. */
function hash(source: Int32Array, offset: number, width: number): number {
  let h = FNV_OFFSET_BASIS
  for (let i = 0; i < width; i++) h = fnv1aStep(h, source[offset + i] ?? 0)
  h = Math.imul(h ^ (h >>> 15), 0x2c1b3c6d)
  return (h ^ (h >>> 13)) >>> 0
}
