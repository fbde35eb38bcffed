/**
 * The intervals in which statistics are kept, and the arithmetic on them. It does no I/O.
 */

/** The periods that a chart can show. Each is stored in its own intervals, for as long as it shows them. */
export const PERIODS = {
  hour: { widthMs: 60_000, length: 60 },
  day: { widthMs: 900_000, length: 96 },
  week: { widthMs: 7_200_000, length: 84 },
} as const

/** A key of `PERIODS`. */
export type Period = keyof typeof PERIODS

/**
 * What is counted.
 *
 * - `sampled` and `claimed` both count arrivals, at the time of the enqueue. A sample misses the rows that commit after
 *   it or are deleted before it, and claims miss the work that has not started. A chart shows the higher number.
 * - `sampled-completed` and its like count endings from the rows (`endings.ts`). The others are counted by workers.
 * - `failed` includes work that was parked, and `errors` counts the failed attempts of jobs and steps.
 */
export type Counter = 'sampled' | 'claimed' | Ending | `sampled-${Ending}` | 'errors'

/** How work can end. */
export type Ending = 'completed' | 'rejected' | 'failed'

/** Numbers by key. A missing key stands for 0. */
export type Counts<Key extends string = string> = Partial<Record<Key, number>>

/** A row of `hf.job_statistic`, or what is added to one. */
export interface Interval {
  readonly name: string
  readonly widthMs: number
  readonly atMs: number
  readonly counts: Counts<Counter>
  readonly waits: Counts
  readonly durations: Counts
  backlog: number | null
  backlogMax: number | null
}

/** A percentile is therefore within 9% of the exact one. */
const BINS_PER_DOUBLING = 4

/** Returns the start of the interval that contains a time. */
export const startOf = (atMs: number, widthMs: number): number =>
  Math.floor(atMs / widthMs) * widthMs

/** Returns the key of a value in a histogram. Less than a millisecond counts as one. */
export const binOf = (ms: number): number =>
  Math.round(Math.log2(Math.max(1, ms)) * BINS_PER_DOUBLING)

/** Adds one to a counter, or to a bin of a histogram. */
export function increment(counts: Counts, key: Counter | number): void {
  counts[key] = (counts[key] ?? 0) + 1
}

/** Adds counts or a histogram to `sum`, and returns that. */
export function addTo(sum: Counts, added: Counts = {}): Counts {
  for (const key in added) sum[key] = (sum[key] ?? 0) + (added[key] ?? 0)
  return sum
}

/** Returns the milliseconds that a fraction of the values do not exceed, or null if there are none. */
export function percentileOf(histogram: Counts, fraction: number): number | null {
  // Integer keys are listed in ascending order.
  const bins = Object.entries(histogram)
  let remaining = fraction * bins.reduce((sum, [, count = 0]) => sum + count, 0)
  const found = bins.find(([, count = 0]) => (remaining -= count) <= 0)
  return found === undefined ? null : Math.round(2 ** (Number(found[0]) / BINS_PER_DOUBLING))
}

/** Something that has happened to one name at one time. */
export type Observation = Pick<Interval, 'name' | 'atMs'> & Partial<Interval>

/** Collects observations in intervals of one width. */
export class IntervalSet {
  readonly #widthMs: number
  /** By their starts and names. A key of both would have to be built three times for each job. */
  readonly #intervals = new Map<number, Map<string, Interval>>()
  #size = 0

  constructor(widthMs: number) {
    this.#widthMs = widthMs
  }

  get size(): number {
    return this.#size
  }

  /** Returns the interval that contains a time, and creates it if necessary. */
  containing(name: string, exactMs: number): Interval {
    const widthMs = this.#widthMs
    const atMs = startOf(exactMs, widthMs)
    let interval = this.get(name, atMs)
    if (interval === undefined) {
      interval = {
        name,
        widthMs,
        atMs,
        counts: {},
        waits: {},
        durations: {},
        backlog: null,
        backlogMax: null,
      }
      this.#intervals.getOrInsertComputed(atMs, () => new Map()).set(name, interval)
      this.#size += 1
    }
    return interval
  }

  /** An interval keeps the `backlog` that is added last. */
  add({ name, atMs, counts, waits, durations, backlog, backlogMax }: Observation): void {
    const interval = this.containing(name, atMs)
    addTo(interval.counts, counts)
    addTo(interval.waits, waits)
    addTo(interval.durations, durations)
    if (typeof backlog !== 'number') return
    interval.backlog = backlog
    interval.backlogMax = Math.max(interval.backlogMax ?? 0, backlogMax ?? backlog)
  }

  get(name: string, atMs: number): Interval | undefined {
    return this.#intervals.get(atMs)?.get(name)
  }

  /** Returns the intervals, oldest first, and forgets them. */
  take(): Interval[] {
    const all = [...this.#intervals.values()].flatMap((byName) => [...byName.values()])
    this.#intervals.clear()
    this.#size = 0
    return all.toSorted((one, other) => one.atMs - other.atMs)
  }
}
