/**
 * The state that a process keeps for the callee of one edge: the retry budget, the bulkhead, the
 * `Retry-After` hold, and the latency and health of each endpoint.
 *
 * This state belongs to the edge and not to an operation. An outage affects all of a callee's
 * operations, and a retry budget for each operation would multiply the retries.
 *
 * Invariants:
 *   idle-upstream-holds-no-permit: Once all calls have ended, no permit is held: `inFlight`, `waiting` and every
 *     `pending` are 0.
 *   endpoints-follow-the-resolver: The endpoints are those that `resolve` last returned, or a subset of them
 *     (`subsetting.ts`). An endpoint that stays in the set keeps its statistics.
 */
import type { EdgePolicy } from '../model/policy.ts'
import { type Endpoint, LoadBalancer } from '../policy/balancer.ts'
import { Bulkhead } from '../policy/bulkhead.ts'
import type { RandomSource } from '../../core/base/async/jitter.ts'
import { OutlierDetector } from '../policy/outlier-detection.ts'
import { RetryAfterHold } from '../policy/retry-after.ts'
import { RetryBudget } from '../policy/retry-budget.ts'
import { selectSubset } from '../policy/subsetting.ts'
import type { Clock } from '../../core/base/world/world.ts'

/** An attempt in the bulkhead's queue. `wake` is called when it gets a slot. */
export interface Waiter {
  wake(): void
}

/** The part of an edge's slots that the workflows of one account can hold. */
const WORKFLOW_SLOTS_RATIO = 0.8

/** The callee of an edge, as seen by this process. */
export class Upstream {
  readonly budget: RetryBudget
  /**
   * A separate retry budget for calls that a public client's deadline limits, so that their retries
   * cannot drain `budget`.
   */
  readonly shortDeadlineBudget: RetryBudget
  readonly bulkhead: Bulkhead<Waiter>
  readonly retryAfterHold: RetryAfterHold
  /** Has an entry for each account whose workflows have a call in flight. */
  readonly #workflowSlots = new Map<string | undefined, Bulkhead<Waiter>>()
  readonly #bulkheadPolicy: EdgePolicy['bulkhead']
  readonly #balancer: LoadBalancer
  readonly #outlierDetector: OutlierDetector
  readonly #clock: Clock
  readonly #endpointsMax: number
  /**
   * The subset of origins that this process uses. If there are too many, a random seed selects it.
   */
  #origins: readonly string[] = []
  #resolved: readonly string[] = []
  #seed: number | undefined

  constructor(policy: EdgePolicy, clock: Clock) {
    const { endpointsMax, decayMs, penaltyMs, slowStartMs, ...rest } = policy.endpoints
    const { failuresInARowMax, ejectedRatioMax, ...ejection } = rest
    this.#endpointsMax = endpointsMax
    this.#clock = clock
    this.budget = new RetryBudget(policy.budget, clock.monotonicMs())
    this.shortDeadlineBudget = new RetryBudget(policy.budget, clock.monotonicMs())
    this.bulkhead = new Bulkhead(policy.bulkhead)
    this.#bulkheadPolicy = policy.bulkhead
    this.retryAfterHold = new RetryAfterHold(policy.retryAfter)
    this.#balancer = new LoadBalancer({ decayMs, penaltyMs, slowStartMs })
    this.#outlierDetector = new OutlierDetector({
      ...ejection,
      consecutiveMax: failuresInARowMax,
      ejectedRatioMax,
    })
  }

  /** Returns the slots of an account's workflows. The caller must take one or queue for one at once. */
  workflowSlotsOf(account: string | undefined): Bulkhead<Waiter> {
    const inFlightMax = Math.ceil(WORKFLOW_SLOTS_RATIO * this.bulkhead.inFlightMax)
    const slots =
      this.#workflowSlots.get(account) ?? new Bulkhead({ ...this.#bulkheadPolicy, inFlightMax })
    this.#workflowSlots.set(account, slots)
    return slots
  }

  /** Releases a slot from `workflowSlotsOf`. */
  leaveWorkflowSlot(account: string | undefined): void {
    const slots = this.workflowSlotsOf(account)
    slots.leave(this.#clock.monotonicMs())?.wake()
    if (slots.inFlight() === 0) this.#workflowSlots.delete(account)
  }

  /** True if there is more than one endpoint. */
  get hasChoice(): boolean {
    return this.#origins.length > 1
  }

  /** Sets the current endpoints. If there are more than `endpointsMax`, it uses a subset. */
  update(resolved: readonly string[], random: RandomSource): void {
    if (resolved === this.#resolved) return
    this.#resolved = resolved
    if (resolved.length > this.#endpointsMax) this.#seed ??= Math.floor(random() * 2 ** 32)
    const subset = { endpointsMax: this.#endpointsMax, seed: this.#seed ?? 0 }
    const origins = selectSubset(resolved, subset)
    if (origins.join(' ') === this.#origins.join(' ')) return
    this.#origins = origins
    this.#balancer.update(origins, this.#clock.monotonicMs())
    this.#outlierDetector.update(origins)
  }

  /** Selects an endpoint for an attempt, preferring one that the call has not tried. */
  pick(triedOrigins: readonly string[], random: RandomSource, nowMs: number): Endpoint | undefined {
    const isEligible = ({ id }: Endpoint): boolean => this.#outlierDetector.isEligible(id, nowMs)
    const isNew = (endpoint: Endpoint): boolean =>
      !triedOrigins.includes(endpoint.id) && isEligible(endpoint)
    const isAnyNew = triedOrigins.length > 0 && this.#balancer.endpoints().some(isNew)
    return this.#balancer.pick(nowMs, random, isAnyNew ? isNew : isEligible)
  }

  /** Selects the endpoint for a circuit breaker's trial. It can be an ejected one. */
  pickForTrial(): Endpoint | undefined {
    return this.#balancer.pickForTrial()
  }

  /** Records a success, or a failure caused by the endpoint, for outlier detection. */
  recordResult(
    id: string,
    verdict: 'success' | 'failure',
    beganMs: number,
    random: RandomSource,
  ): void {
    this.#outlierDetector.record({ id, verdict, beganMs, nowMs: this.#clock.monotonicMs() }, random)
  }

  /** Returns the number of permits currently held (idle-upstream-holds-no-permit). */
  permits(): number {
    const pending = this.#balancer.endpoints().map((endpoint) => endpoint.pending())
    const localPermits = this.bulkhead.inFlight() + this.retryAfterHold.waiting()
    return pending.reduce((sum, each) => sum + each, localPermits)
  }
}
