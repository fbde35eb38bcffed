/**
 * What will happen, ordered by when: a binary heap.
 *
 * Invariants:
 *   Q1. `pop` gives the earliest entry; among entries of one instant the lower tie-break; among equal
 *       ones the one that was pushed first. The order is total, so a seed decides it.
 *   Q2. `remove` takes out that entry and changes the order of no others.
 */

/** An entry's place in the order. */
export interface Ordered {
  readonly atUs: number
  readonly tie: number
  readonly sequence: number
  /** Where the queue keeps it; less than 0 while it is not on the queue. Only the queue moves it. */
  place: number
}

/** The place of an entry that is on no queue. */
export const OFF = -1

/** A priority queue of ordered entries. */
export class Queue<Entry extends Ordered> {
  readonly #heap: Entry[] = []

  get size(): number {
    return this.#heap.length
  }

  /** The next entry, left where it is. */
  peek(): Entry | undefined {
    return this.#heap[0]
  }

  /** All of them, in no order. */
  values(): Iterable<Entry> {
    return this.#heap.values()
  }

  push(entry: Entry): void {
    this.#rise(entry, this.#heap.length)
  }

  pop(): Entry | undefined {
    const [first] = this.#heap
    if (first !== undefined) this.remove(first)
    return first
  }

  /** Takes the entry off, wherever it is. Nothing happens if it is off already. */
  remove(entry: Entry): void {
    const { place } = entry
    if (place === OFF) return
    entry.place = OFF
    const last = this.#heap.pop()
    if (last === undefined || last === entry) return
    const parent = this.#heap[(place - 1) >> 1]
    if (parent !== undefined && isBefore(last, parent)) this.#rise(last, place)
    else this.#sink(last, place)
  }

  #rise(entry: Entry, from: number): void {
    let index = from
    while (index > 0) {
      const parent = (index - 1) >> 1
      const above = this.#heap[parent]
      if (above === undefined || !isBefore(entry, above)) break
      this.#put(above, index)
      index = parent
    }
    this.#put(entry, index)
  }

  #sink(entry: Entry, from: number): void {
    const heap = this.#heap
    let index = from
    for (;;) {
      const left = 2 * index + 1
      const child = earlierOf(heap, left, left + 1)
      const below = heap[child]
      if (below === undefined || !isBefore(below, entry)) break
      this.#put(below, index)
      index = child
    }
    this.#put(entry, index)
  }

  #put(entry: Entry, place: number): void {
    this.#heap[place] = entry
    entry.place = place
  }
}

function earlierOf(heap: readonly Ordered[], left: number, right: number): number {
  const one = heap[left]
  const other = heap[right]
  return one !== undefined && other !== undefined && isBefore(other, one) ? right : left
}

function isBefore(one: Ordered, other: Ordered): boolean {
  if (one.atUs !== other.atUs) return one.atUs < other.atUs
  return one.tie === other.tie ? one.sequence < other.sequence : one.tie < other.tie
}
