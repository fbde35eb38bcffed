/** A seeded source of choices. */
import { createHash } from 'node:crypto'

/** The same seed always gives the same sequence of choices. */
export class Choices {
  readonly #seed: string
  #count = 0

  constructor(seed: string) {
    this.#seed = seed
  }

  /** An integer from `min` to `max`, inclusive. */
  between(min: number, max: number): number {
    const digest = createHash('sha256').update(`${this.#seed} ${(this.#count += 1)}`)
    return min + (digest.digest().readUInt32BE() % (max - min + 1))
  }

  pick<T>(items: readonly T[]): T {
    const item = items[this.between(0, items.length - 1)]
    if (item === undefined) throw new Error('cannot pick from an empty list')
    return item
  }

  /** Yields all items in a random order, again and again. */
  *cycle<T>(items: readonly T[]): Generator<T, never> {
    for (;;) {
      const remaining = [...items]
      while (remaining.length > 0) yield* remaining.splice(this.between(0, remaining.length - 1), 1)
    }
  }
}
