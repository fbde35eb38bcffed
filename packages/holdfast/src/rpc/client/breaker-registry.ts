/**
 * The circuit breakers of one operation: a single breaker, or one per key if the edge declares
 * `breaker.keyBy`.
 *
 * If one of a service's ten shards is down, every tenth call fails. A single breaker either never
 * opens, so calls to that shard keep waiting, or opens for all shards. Only the caller knows which
 * part of the input selects the shard, so the edge declares it.
 *
 * Invariants:
 *   R1. Calls with one key do not affect the breaker of another key.
 *   R2. There are at most `BREAKER_KEYS_MAX` breakers. The least recently used one is evicted, and
 *       starts closed if its key is used again.
 */
import type { BreakerPolicy } from '../../model/index.ts'
import { CircuitBreaker } from '../../policy/index.ts'

/**
 * The maximum number of breakers per operation. It bounds memory if `keyBy` returns, for example, a
 * customer ID.
 */
export const BREAKER_KEYS_MAX = 256

/** Finds the circuit breaker for a call. */
export class BreakerRegistry {
  readonly #policy: BreakerPolicy
  readonly #shared: CircuitBreaker
  /** Ordered from least to most recently used. */
  readonly #byKey = new Map<string, CircuitBreaker>()

  constructor(policy: BreakerPolicy) {
    this.#policy = policy
    this.#shared = new CircuitBreaker(policy)
  }

  /** Returns the breaker for a call with this parsed input. */
  get(input: unknown): CircuitBreaker {
    const { keyBy } = this.#policy
    // `keyBy` takes the operation's input, which the schema has validated.
    return keyBy === undefined ? this.#shared : this.#getByKey(keyBy(input as never))
  }

  #getByKey(key: string): CircuitBreaker {
    const breaker = this.#byKey.get(key) ?? new CircuitBreaker(this.#policy)
    this.#byKey.delete(key)
    this.#byKey.set(key, breaker)
    const [oldest] = this.#byKey.keys()
    if (this.#byKey.size > BREAKER_KEYS_MAX && oldest !== undefined) this.#byKey.delete(oldest)
    return breaker
  }
}
