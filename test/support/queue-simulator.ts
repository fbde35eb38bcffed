/**
 * A minimal discrete-event simulator with seeded randomness, for measuring policies.
 *
 * Time is virtual, so the cost of a run depends only on its number of events.
 */

interface Event {
  readonly atMs: number
  readonly number: number
  readonly run: () => void
}

/**
 * Runs events in time order. Events with the same time run in the order in which they were
 * scheduled.
 */
export class QueueSimulator {
  nowMs = 0
  readonly random: () => number
  readonly #heap: Event[] = []
  #scheduled = 0

  constructor(seed: number) {
    this.random = seededRandom(seed)
  }

  after(delayMs: number, run: () => void): void {
    this.#scheduled += 1
    this.#heap.push({ atMs: this.nowMs + delayMs, number: this.#scheduled, run })
    let child = this.#heap.length - 1
    while (child > 0 && this.#swap(child, (child - 1) >> 1)) child = (child - 1) >> 1
  }

  /** Returns an exponentially distributed delay with the mean `meanMs`. */
  exponentialMs(meanMs: number): number {
    return -meanMs * Math.log(1 - this.random())
  }

  /** Calls `arrive` as a Poisson process with a rate of `perMs()` per millisecond. */
  arrivals(perMs: () => number, arrive: () => void): void {
    this.after(this.exponentialMs(1 / perMs()), () => {
      arrive()
      this.arrivals(perMs, arrive)
    })
  }

  runUntil(untilMs: number): void {
    for (
      let next = this.#heap[0];
      next !== undefined && next.atMs <= untilMs;
      next = this.#heap[0]
    ) {
      this.#pop()
      this.nowMs = next.atMs
      next.run()
    }
    this.nowMs = untilMs
  }

  #pop(): void {
    const last = this.#heap.pop()
    if (last === undefined || this.#heap.length === 0) return
    this.#heap[0] = last
    let parent = 0
    for (;;) {
      const left = 2 * parent + 1
      const least = this.#isBefore(left + 1, left) ? left + 1 : left
      if (!this.#swap(least, parent)) return
      parent = least
    }
  }

  #swap(child: number, parent: number): boolean {
    if (!this.#isBefore(child, parent)) return false
    const [lower, upper] = [this.#heap[child], this.#heap[parent]]
    if (lower === undefined || upper === undefined) return false
    this.#heap[child] = upper
    this.#heap[parent] = lower
    return true
  }

  #isBefore(left: number, right: number): boolean {
    const [one, other] = [this.#heap[left], this.#heap[right]]
    if (one === undefined || other === undefined) return false
    return one.atMs < other.atMs || (one.atMs === other.atMs && one.number < other.number)
  }
}

/** Creates a seeded generator of pseudorandom numbers in [0, 1), using mulberry32. */
export function seededRandom(seed: number): () => number {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

/** Returns the value that the given fraction of the values does not exceed. */
export function percentile(values: readonly number[], fraction: number): number {
  const sorted = values.toSorted((one, other) => one - other)
  return sorted[Math.min(sorted.length - 1, Math.floor(fraction * sorted.length))] ?? Number.NaN
}
