/**
 * The random choices of a generated workload. They do not use the random numbers of any process.
 */
import { RandomStream } from '../kernel/prng.ts'

/** A random sequence with the usual ways to choose. */
export class Choices extends RandomStream {
  /** Returns an integer in [0, below). */
  integer(below: number): number {
    return Math.floor(this.float() * below)
  }

  /** Returns true with the given probability. */
  chance(probability: number): boolean {
    return this.float() < probability
  }

  pick<Item>(items: readonly [Item, ...Item[]]): Item
  pick<Item>(items: readonly Item[]): Item | undefined
  pick<Item>(items: readonly Item[]): Item | undefined {
    return items[this.integer(items.length)]
  }
}
