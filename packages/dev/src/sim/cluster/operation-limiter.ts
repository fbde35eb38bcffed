/**
 * Counts the workload's operations and blocks those beyond a limit.
 *
 * A failing run is easier to read without unnecessary operations. A blocked client behaves as if it
 * had stopped: its next operation never starts, and the workload ends when the operations in flight
 * have finished.
 *
 * Invariants:
 *   started-operations-are-bounded: At most `operationsMax` operations start.
 *   closed-limiter-is-idle: `isClosed` is true only if an operation was blocked and none is in flight.
 */
import { never } from '../kernel/current-process.ts'

/** Counts operations and blocks those beyond the limit. */
export class OperationLimiter {
  readonly #max: number
  #count = 0
  #inFlight = 0
  #hasBlocked = false

  constructor(operationsMax: number) {
    this.#max = operationsMax
  }

  /** The number of operations that have started. */
  get count(): number {
    return this.#count
  }

  /** True once an operation has been blocked and none is in flight, which ends the workload. */
  get isClosed(): boolean {
    return this.#hasBlocked && this.#inFlight === 0
  }

  /** Runs one operation. Beyond the limit, it does not start and the promise never settles. */
  async run<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#count >= this.#max) {
      this.#hasBlocked = true
      return never()
    }
    this.#count += 1
    this.#inFlight += 1
    try {
      return await operation()
    } finally {
      this.#inFlight -= 1
    }
  }
}
