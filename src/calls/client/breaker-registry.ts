/**
 * The circuit breakers of one operation: a single breaker, or one per key if the edge declares
 * `breaker.keyBy`.
 *
 * If one of a service's ten shards is down, every tenth call fails. A single breaker either never
 * opens, so calls to that shard keep waiting, or opens for all shards. Only the caller knows which
 * part of the input selects the shard, so the edge declares it.
 *
 * Invariants:
 *   breaker-keys-are-independent: Calls with one key do not affect the breaker of another key.
 *   breaker-keys-are-bounded: There are at most `BREAKER_KEYS_MAX` breakers. The least recently used one is evicted,
 *     and starts closed if its key is used again.
 */
import type { BreakerPolicy } from '../model/policy.ts'
import { type BreakerListener, CircuitBreaker } from '../policy/circuit-breaker.ts'
import { AccountBreakers } from './account-breakers.ts'

/**
 * The maximum number of breakers per operation. It bounds memory if `keyBy` returns, for example, a
 * customer ID.
 */
export const BREAKER_KEYS_MAX = 256

/** The number of one call's breakers in each state. That of an account counts only while it is open. */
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
  readonly #accounts = new WeakMap<CircuitBreaker, AccountBreakers>()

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

  /** Returns the breakers of the failing accounts among the callers of a shared breaker. */
  accountsOf(shared: CircuitBreaker): AccountBreakers {
    const known = this.#accounts.get(shared)
    if (known !== undefined) return known
    const accounts = new AccountBreakers(this.#policy, this.#onChange)
    this.#accounts.set(shared, accounts)
    return accounts
  }

  /** Counts the breakers by state. */
  count(nowMs: number): Omit<BreakerCounts, 'edge'> {
    const breakers = this.#byKey.size === 0 ? [this.#shared] : [...this.#byKey.values()]
    const count = (state: string): number =>
      breakers.filter((each) => each.state(nowMs) === state).length
    const accounts = breakers.reduce((sum, each) => sum + this.accountsOf(each).countOpen(nowMs), 0)
    return { closed: count('closed'), open: count('open') + accounts, halfOpen: count('half-open') }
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
