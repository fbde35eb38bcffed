/**
 * Step and memory limits for a linearizability search.
 *
 * Deciding linearizability is NP-complete, so some histories take impractically long with any
 * correct checker. This one stops at a limit and reports which. A search that stops early proves
 * nothing, so its verdict is always 'unknown'.
 *
 * Invariants:
 *   exhaustion-is-final: Once a limit is reached, `exhausted` never returns to undefined.
 *   memory-is-reserved-first: Memory is reserved before it is allocated.
 */

/** The resource limits of a check. */
export interface Limits {
  /** The maximum number of search steps. @defaultValue 20,000,000, which takes about ten seconds */
  readonly stepsMax?: number
  /** The maximum estimated memory for visited configurations, in bytes. @defaultValue 512 MiB */
  readonly bytesMax?: number
}

const STEPS_MAX = 20_000_000
const BYTES_MAX = 512 * 1_024 * 1_024

/** Tracks the steps and memory that a check uses. */
export class SearchBudget {
  readonly stepsMax: number
  readonly bytesMax: number
  #steps = 0
  #bytes = 0
  #exhausted: 'steps' | 'bytes' | undefined

  constructor(limits: Limits = {}) {
    this.stepsMax = limits.stepsMax ?? STEPS_MAX
    this.bytesMax = limits.bytesMax ?? BYTES_MAX
  }

  /** The limit that was reached first, or `undefined` if none was. */
  get exhausted(): 'steps' | 'bytes' | undefined {
    return this.#exhausted
  }

  get steps(): number {
    return this.#steps
  }

  /** Counts one step. If this returns false, the search must stop. */
  trySpendStep(): boolean {
    if (this.#exhausted !== undefined) return false
    if (this.#steps >= this.stepsMax) this.#exhausted = 'steps'
    else this.#steps++
    return this.#exhausted === undefined
  }

  /** Reserves memory. If this returns false, the search must stop without allocating. */
  tryReserve(bytes: number): boolean {
    if (this.#exhausted !== undefined) return false
    if (this.#bytes + bytes > this.bytesMax) this.#exhausted = 'bytes'
    else this.#bytes += bytes
    return this.#exhausted === undefined
  }

  /** Returns memory to the budget when a search ends. */
  release(bytes: number): void {
    this.#bytes -= bytes
  }

  /** Describes the limit that was reached. */
  describe(): string {
    return this.#exhausted === 'bytes'
      ? `the search would need more than ${this.bytesMax} bytes (bytesMax)`
      : `no result after ${this.stepsMax} steps (stepsMax)`
  }
}
