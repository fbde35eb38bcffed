/**
 * Counts the outcomes of the workload's operations.
 */

/**
 * Counts of each outcome by operation, such as `{ 'orders.place': { ok: 18, HF_CALL_TIMEOUT: 2 }
 * }`. An outcome is `ok`, `refused` (a declared business error), an error code, or an HTTP status.
 */
export type Outcomes = Readonly<Record<string, Readonly<Record<string, number>>>>

/**
 * The maximum number of distinct operations that are counted. Only raw HTTP paths can reach this
 * limit.
 */
const OPERATIONS_MAX = 500

/** Where operations beyond the limit are counted. */
const OTHER_OPERATIONS = '(other requests)'

/** Counts outcomes. */
export class OutcomeCounter {
  readonly #counts = new Map<string, Record<string, number>>()

  /** The counts so far, sorted by operation. */
  get outcomes(): Outcomes {
    return Object.fromEntries([...this.#counts].toSorted(([a], [b]) => (a < b ? -1 : 1)))
  }

  add(operation: string, outcome: string, times = 1): void {
    const hasRoom = this.#counts.has(operation) || this.#counts.size < OPERATIONS_MAX
    const name = hasRoom ? operation : OTHER_OPERATIONS
    const counts = this.#counts.get(name) ?? {}
    counts[outcome] = (counts[outcome] ?? 0) + times
    this.#counts.set(name, counts)
  }
}

/** Adds up the outcomes of several seeds. */
export function sumOutcomes(all: readonly Outcomes[]): Outcomes {
  const sum = new OutcomeCounter()
  for (const [operation, counts] of all.flatMap((each) => Object.entries(each)))
    for (const [outcome, times] of Object.entries(counts)) sum.add(operation, outcome, times)
  return sum.outcomes
}
