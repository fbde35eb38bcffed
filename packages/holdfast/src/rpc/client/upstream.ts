/**
 * What one process knows of a callee over one edge, from call to call: how many retries it can
 * afford, how many calls are under way, until when it wants none, and which endpoint is how fast.
 *
 * Intuition: these belong to the edge and not to the operation. A callee that is down is down for all
 * its operations, and a budget for each of them would be as many budgets as there are operations.
 *
 * Invariants:
 *   N1. After all calls have ended no permit is taken: `inFlight` and `waiting` are 0, and so is each
 *       `pending`.
 *   N2. The endpoints are those that `resolve` named last, or some of them (`subsetting.ts`); a known one keeps its
 *       past.
 */
import type { EdgePolicy } from '../../model/index.ts'
import {
  Balancer,
  Bulkhead,
  type Draw,
  Ejection,
  type Endpoint,
  Pause,
  RetryBudget,
  subsetOf,
} from '../../policy/index.ts'
import type { Clock } from '../../world/index.ts'

/** Who waits in a bulkhead: woken when it has a slot. */
export interface Waiter {
  wake(): void
}

/** The callee at the other end of an edge, as this process sees it. */
export class Neighbour {
  readonly budget: RetryBudget
  /** Pays for retries of calls that a public client's deadline limits, so that those cannot drain `budget`. */
  readonly shortDeadlineBudget: RetryBudget
  readonly bulkhead: Bulkhead<Waiter>
  readonly pause: Pause
  readonly #balancer: Balancer
  readonly #ejection: Ejection
  readonly #clock: Clock
  readonly #endpointsMax: number
  /** Of all origins, those of this process; by a number of its own, drawn when there are too many. */
  #origins: readonly string[] = []
  #named: readonly string[] = []
  #seed: number | undefined

  constructor(policy: EdgePolicy, clock: Clock) {
    const { endpointsMax, decayMs, penaltyMs, slowStartMs, ...rest } = policy.endpoints
    const { failuresInARowMax, ejectedShareMax, ...ejection } = rest
    this.#endpointsMax = endpointsMax
    this.#clock = clock
    this.budget = new RetryBudget(policy.budget, clock.monotonicMs())
    this.shortDeadlineBudget = new RetryBudget(policy.budget, clock.monotonicMs())
    this.bulkhead = new Bulkhead(policy.bulkhead)
    this.pause = new Pause(policy.pause)
    this.#balancer = new Balancer({ decayMs, penaltyMs, slowStartMs })
    this.#ejection = new Ejection({
      ...ejection,
      consecutiveMax: failuresInARowMax,
      shareMax: ejectedShareMax,
    })
  }

  /** True if there is another endpoint to turn to. */
  get hasChoice(): boolean {
    return this.#origins.length > 1
  }

  /** The endpoints that exist now. Of a large fleet this process takes some. */
  update(named: readonly string[], draw: Draw): void {
    if (named === this.#named) return
    this.#named = named
    if (named.length > this.#endpointsMax) this.#seed ??= Math.floor(draw() * 2 ** 32)
    const subset = { endpointsMax: this.#endpointsMax, seed: this.#seed ?? 0 }
    const origins = subsetOf(named, subset)
    if (origins.join(' ') === this.#origins.join(' ')) return
    this.#origins = origins
    this.#balancer.update(origins, this.#clock.monotonicMs())
    this.#ejection.update(origins)
  }

  /** An endpoint for an attempt, if possible one that the call has not tried. */
  pick(tried: readonly string[], draw: Draw, nowMs: number): Endpoint | undefined {
    const isEligible = ({ id }: Endpoint): boolean => this.#ejection.isEligible(id, nowMs)
    const isNew = (endpoint: Endpoint): boolean =>
      !tried.includes(endpoint.id) && isEligible(endpoint)
    const isAnyNew = tried.length > 0 && this.#balancer.endpoints().some(isNew)
    return this.#balancer.pick(nowMs, draw, isAnyNew ? isNew : isEligible)
  }

  /** An attempt ended well, or by the endpoint's fault. */
  judge(id: string, verdict: 'success' | 'failure', beganMs: number, draw: Draw): void {
    this.#ejection.record({ id, verdict, beganMs, nowMs: this.#clock.monotonicMs() }, draw)
  }

  /** Permits that are taken now: the ledger of N1. */
  permits(): number {
    const pending = this.#balancer.endpoints().map((endpoint) => endpoint.pending())
    const own = this.bulkhead.inFlight() + this.pause.waiting()
    return pending.reduce((sum, each) => sum + each, own)
  }
}
