/**
 * Admission control for the queries that the primary serves in place of a replica.
 *
 * Replicas exist because the primary cannot serve all reads. Their queries therefore wait here and
 * not in the pool, where they would delay commands and make the service shed those too.
 *
 * Invariants:
 *   fallbacks-use-half-the-pool: Such queries hold at most half of the primary's connections, or one of a single one.
 *   fallback-waits-are-bounded: At most `WAITERS_MAX` wait, in order of arrival, and each for a bounded time.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Timers } from '../../core/base/world/world.ts'

/** A quarter of the requests that a process can have in flight. */
const WAITERS_MAX = 64

const WAIT_MS_MAX = 1_000

/** Limits the concurrent fallback reads of one process. */
export class FallbackLimiter {
  readonly #timers: Timers
  readonly #slots: number
  readonly #waiters = new Set<() => void>()
  #used = 0

  constructor(timers: Timers, poolSize: number) {
    this.#timers = timers
    this.#slots = Math.max(1, Math.floor(poolSize / 2))
  }

  /** Runs `work` in a slot. @throws HF_OVERLOADED (effect none) if none becomes free in time. */
  async run<T>(remainingMs: number, work: () => Promise<T>): Promise<T> {
    if (this.#used < this.#slots) this.#used += 1
    else await this.#wait(Math.min(WAIT_MS_MAX, remainingMs / 2))
    try {
      return await work()
    } finally {
      const [next] = this.#waiters
      if (next === undefined) this.#used -= 1
      else next()
    }
  }

  async #wait(waitMs: number): Promise<void> {
    if (this.#waiters.size >= WAITERS_MAX) throw this.#overloadedError()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const admit = (): void => {
      cancel()
      this.#waiters.delete(admit)
      resolve()
    }
    const cancel = this.#timers.after(waitMs, () => {
      this.#waiters.delete(admit)
      reject(this.#overloadedError())
    })
    this.#waiters.add(admit)
    return promise
  }

  #overloadedError(): HoldfastError {
    return new HoldfastError('HF_OVERLOADED', {
      detail: `no replica can serve the query, and the ${this.#slots} connections that such queries may use on the primary are busy`,
      fix: 'Retry later. If this persists, check the replicas with `holdfast doctor`.',
      retryHint: 'later',
    })
  }
}
