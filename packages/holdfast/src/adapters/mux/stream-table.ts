/**
 * A table of the open streams on one side of a mux connection, indexed by stream ID.
 *
 * IDs increase and most open streams are recent, so each stream is stored in an array at its ID
 * modulo the array size. A stream that is still open when a newer one needs its slot moves to an
 * overflow map.
 *
 * Invariants:
 *   T1. A stream can be found from `add` until `remove`, and not afterwards.
 *   T2. The table holds no reference to a removed stream.
 *
 * Rejected: a single `Map`. V8 replaces its backing table every few hundred calls and links each
 * old table to the next. Once one of them reaches the old generation, every later table is copied
 * by each scavenge until the next full garbage collection. With 256 concurrent callers, this took a
 * sixth of the client's time and affected a third of all calls (bench/findings.md).
 */

/** The array size, which exceeds the number of concurrent streams on nearly all connections. */
const SLOT_COUNT = 1_024

/** Stores entries by their `stream` ID. */
export class StreamTable<Entry extends { readonly stream: number }> {
  readonly #slots: (Entry | undefined)[] = Array.from({ length: SLOT_COUNT }, () => undefined)
  readonly #overflow = new Map<number, Entry>()
  #size = 0

  /** The number of open streams. */
  get size(): number {
    return this.#size
  }

  get(stream: number): Entry | undefined {
    const found = this.#slots[stream % SLOT_COUNT]
    return found?.stream === stream ? found : this.#overflow.get(stream)
  }

  /** Adds an entry. Its ID must not already be in the table. */
  add(entry: Entry): void {
    const slot = entry.stream % SLOT_COUNT
    const previous = this.#slots[slot]
    if (previous !== undefined) this.#overflow.set(previous.stream, previous)
    this.#slots[slot] = entry
    this.#size += 1
  }

  /** Removes the entry if it is present. */
  remove({ stream }: Entry): void {
    const slot = stream % SLOT_COUNT
    const isInSlot = this.#slots[slot]?.stream === stream
    if (isInSlot) this.#slots[slot] = undefined
    if (isInSlot || this.#overflow.delete(stream)) this.#size -= 1
  }

  /** Returns a copy of the current entries. */
  all(): readonly Entry[] {
    return [...this.#overflow.values(), ...this.#slots.filter((each) => each !== undefined)]
  }
}
