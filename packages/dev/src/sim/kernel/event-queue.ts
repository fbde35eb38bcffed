/**
 * The scheduler's event queue: a binary heap ordered by time.
 *
 * Invariants:
 *   event-order-is-total: `pop` returns the earliest entry. Entries with the same time are ordered by tie-breaker and
 *     then by insertion order. The order is total, so the seed determines it.
 *   removal-preserves-order: `remove` removes one entry without changing the order of the others.
 */

/** The fields that determine an entry's position in the queue. */
export interface QueueEntry {
  readonly atUs: number
  readonly tieBreaker: number
  readonly sequence: number
  /** The entry's index in the heap, or `NOT_QUEUED`. Only the queue may change it. */
  heapIndex: number
}

/** The `heapIndex` of an entry that is not in a queue. */
export const NOT_QUEUED = -1

/** A priority queue that supports removing any entry. */
export class EventQueue<Entry extends QueueEntry> {
  readonly #heap: Entry[] = []

  get size(): number {
    return this.#heap.length
  }

  /** Returns the next entry without removing it. */
  peek(): Entry | undefined {
    return this.#heap[0]
  }

  /** Returns all entries in no particular order. */
  values(): Iterable<Entry> {
    return this.#heap.values()
  }

  push(entry: Entry): void {
    this.#siftUp(entry, this.#heap.length)
  }

  pop(): Entry | undefined {
    const [first] = this.#heap
    if (first !== undefined) this.remove(first)
    return first
  }

  /** Removes an entry. Does nothing if the entry is not queued. */
  remove(entry: Entry): void {
    const { heapIndex } = entry
    if (heapIndex === NOT_QUEUED) return
    entry.heapIndex = NOT_QUEUED
    const last = this.#heap.pop()
    if (last === undefined || last === entry) return
    const parent = this.#heap[(heapIndex - 1) >> 1]
    if (parent !== undefined && isBefore(last, parent)) this.#siftUp(last, heapIndex)
    else this.#siftDown(last, heapIndex)
  }

  #siftUp(entry: Entry, from: number): void {
    let index = from
    while (index > 0) {
      const parent = (index - 1) >> 1
      const parentEntry = this.#heap[parent]
      if (parentEntry === undefined || !isBefore(entry, parentEntry)) break
      this.#put(parentEntry, index)
      index = parent
    }
    this.#put(entry, index)
  }

  #siftDown(entry: Entry, from: number): void {
    const heap = this.#heap
    let index = from
    for (;;) {
      const left = 2 * index + 1
      const child = pickEarlier(heap, left, left + 1)
      const childEntry = heap[child]
      if (childEntry === undefined || !isBefore(childEntry, entry)) break
      this.#put(childEntry, index)
      index = child
    }
    this.#put(entry, index)
  }

  #put(entry: Entry, heapIndex: number): void {
    this.#heap[heapIndex] = entry
    entry.heapIndex = heapIndex
  }
}

function pickEarlier(heap: readonly QueueEntry[], left: number, right: number): number {
  const one = heap[left]
  const other = heap[right]
  return one !== undefined && other !== undefined && isBefore(other, one) ? right : left
}

function isBefore(one: QueueEntry, other: QueueEntry): boolean {
  if (one.atUs !== other.atUs) return one.atUs < other.atUs
  return one.tieBreaker === other.tieBreaker
    ? one.sequence < other.sequence
    : one.tieBreaker < other.tieBreaker
}
