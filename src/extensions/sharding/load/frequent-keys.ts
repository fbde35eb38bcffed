/**
 * Finds the most frequent keys of a stream in constant memory (Misra and Gries, 1982).
 *
 * Invariants, after n keys:
 *   frequent-keys-are-bounded: At most `capacity` keys are held.
 *   counts-are-never-too-high: A count is never too high, and is too low by at most n / (capacity + 1).
 *
 * Space-Saving has the same bound but overestimates, so it could blame a key that was seen once.
 * These counts can also be added up across instances without losing `counts-are-never-too-high`.
 */

/** Counts keys approximately. Adding one takes constant time on average. */
export class FrequentKeys {
  readonly #capacity: number
  readonly #entries = new Map<string, { readonly bucket: number; operations: number }>()

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  add(key: string, bucket: number): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined) entry.operations += 1
    else if (this.#entries.size < this.#capacity) this.#entries.set(key, { bucket, operations: 1 })
    else this.#decrementAll()
  }

  /** Returns the most frequent keys first. */
  top(limit: number): KeyLoad[] {
    return [...this.#entries]
      .map(([key, { bucket, operations }]) => ({ key, bucket, operations }))
      .toSorted((one, other) => other.operations - one.operations)
      .slice(0, limit)
  }

  #decrementAll(): void {
    for (const [key, entry] of this.#entries) {
      entry.operations -= 1
      if (entry.operations === 0) this.#entries.delete(key)
    }
  }
}

/** The operations of one shard key. The key can be personal data. */
export interface KeyLoad {
  readonly key: string
  readonly bucket: number
  /** A lower bound. */
  readonly operations: number
}
