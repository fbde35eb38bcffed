/**
 * Circuit breakers for the accounts whose calls fail. An account is a tenant, or a user without one.
 *
 * One tenant can make its own calls fail or time out, and a backlog of its workflows can make them most
 * of an operation's calls. It must not open the circuit that all tenants share. A breaker for each
 * account would not be enough, because few accounts make enough calls to open one during an outage.
 *
 * Invariants:
 *   accounts-have-own-breakers: An account's failures count toward its own breaker, which its calls pass before the
 *     shared one.
 *   shared-breaker-needs-several-accounts: They count toward the shared breaker only if the calls of
 *     `FAILING_ACCOUNTS_MIN` accounts have failed within the breaker's window.
 *   account-breakers-are-bounded: Only the `ACCOUNTS_MAX` accounts that failed last have a breaker.
 */
import { BREAKER_WINDOW_MS } from '../../core/model/limits.ts'
import type { BreakerPolicy } from '../model/policy.ts'
import { type BreakerListener, CircuitBreaker } from '../policy/circuit-breaker.ts'

const FAILING_ACCOUNTS_MIN = 3
const ACCOUNTS_MAX = 16

/** The accounts whose calls have failed, among those that share one breaker. */
export class AccountBreakers {
  readonly #create: () => CircuitBreaker
  /** Ordered by the time of the last failure. */
  readonly #accounts = new Map<string, { breaker: CircuitBreaker; failedAtMs: number }>()

  constructor(policy: BreakerPolicy, onChange?: BreakerListener) {
    this.#create = () => new CircuitBreaker(policy, onChange)
  }

  /** Returns the account's breaker, if one of its calls has failed. */
  get(account: string): CircuitBreaker | undefined {
    return this.#accounts.get(account)?.breaker
  }

  /** Counts the open circuits. */
  countOpen(nowMs: number): number {
    return [...this.#accounts.values()].filter(({ breaker }) => breaker.state(nowMs) === 'open')
      .length
  }

  /**
   * Notes that a call of the account has failed, and returns true if that is evidence of an outage
   * (shared-breaker-needs-several-accounts).
   */
  noteFailure(account: string, nowMs: number): boolean {
    const breaker = this.get(account) ?? this.#create()
    this.#accounts.delete(account)
    this.#accounts.set(account, { breaker, failedAtMs: nowMs })
    const [oldest] = this.#accounts.keys()
    if (this.#accounts.size > ACCOUNTS_MAX && oldest !== undefined) this.#accounts.delete(oldest)
    const earliest = [...this.#accounts.values()].at(-FAILING_ACCOUNTS_MIN)
    return earliest !== undefined && nowMs - earliest.failedAtMs < BREAKER_WINDOW_MS
  }
}
