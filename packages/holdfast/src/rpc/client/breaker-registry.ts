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
import { type BreakerListener, CircuitBreaker } from '../../policy/index.ts'

/**
 * The maximum number of breakers per operation. It bounds memory if `keyBy` returns, for example, a
 * customer ID.
 */
export const BREAKER_KEYS_MAX = 256

/** The number of one call's breakers in each state. Without `breaker.keyBy`, they add up to 1. */
export interface BreakerCounts {
  /** Such as `orders>payments.charge`. */
  readonly edge: string
  readonly closed: number
  readonly open: number
  readonly halfOpen: number
}

/** Finds the circuit breaker for a call. */
export class BreakerRegistry {
  readonly #policy: BreakerPolicy
  readonly #onChange: BreakerListener | undefined
  readonly #shared: CircuitBreaker
  /** Ordered from least to most recently used. */
  readonly #byKey = new Map<string, CircuitBreaker>()

  constructor(policy: BreakerPolicy, onChange?: BreakerListener) {
    this.#policy = policy
    this.#onChange = onChange
    this.#shared = new CircuitBreaker(policy, onChange)
  }

  /** Returns the breaker for a call with this parsed input. */
  get(input: unknown): CircuitBreaker {
    const { keyBy } = this.#policy
    // `keyBy` takes the operation's input, which the schema has validated.
    return keyBy === undefined ? this.#shared : this.#getByKey(keyBy(input as never))
  }

  /** Counts the breakers by state. */
  count(nowMs: number): Omit<BreakerCounts, 'edge'> {
    const breakers = this.#byKey.size === 0 ? [this.#shared] : [...this.#byKey.values()]
    const count = (state: string): number =>
      breakers.filter((each) => each.state(nowMs) === state).length
    return { closed: count('closed'), open: count('open'), halfOpen: count('half-open') }
  }

  #getByKey(key: string): CircuitBreaker {
    const breaker = this.#byKey.get(key) ?? new CircuitBreaker(this.#policy, this.#onChange)
    this.#byKey.delete(key)
    this.#byKey.set(key, breaker)
    const [oldest] = this.#byKey.keys()
    if (this.#byKey.size > BREAKER_KEYS_MAX && oldest !== undefined) this.#byKey.delete(oldest)
    return breaker
  }
}
