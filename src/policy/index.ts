/**
 * Policies: pure machines that decide and never act. They take what happened, when, and a random roll,
 * and return a decision; whoever asked does the waiting and the sending.
 *
 * On the way out: cache, attempts (backoff, budget, hedge), pause, breaker, bulkhead, balancer, ejection, subset, resolution.
 * On the way in: rate limit, admission. Each works alone; `outcomeMeanings` is what they agree on.
 */
export { backoffMs, pacedMs } from './backoff.ts'
export { type Draw, spread } from './draw.ts'
export { outcomeMeanings, type OutcomeClass, type OutcomeMeaning } from './outcome-class.ts'
export {
  attemptMs,
  attemptNumbers,
  Attempts,
  type AttemptOutcome,
  type AttemptsPolicy,
  type SettleReason,
  type Step,
} from './attempts.ts'
export { RetryBudget, type RetryBudgetOptions } from './budget.ts'
export { Hedge, type HedgeOptions } from './hedge.ts'
export { RecentLatency, type LatencySample } from './latency.ts'
export {
  Breaker,
  breakerNumbers,
  type BreakerOptions,
  type BreakerPermit,
  type BreakerVerdict,
} from './breaker.ts'
export { Bulkhead, type BulkheadOptions, type Patience } from './bulkhead.ts'
export { Pause, type PauseOptions } from './pause.ts'
export { Balancer, Endpoint, type BalancerOptions, type EndpointResult } from './balancer.ts'
export { subsetOf } from './subset.ts'
export { hash32 } from './hash.ts'
export { Resolution, type ResolutionOptions } from './resolution.ts'
export { Ejection, ejectionNumbers, type EjectionOptions, type EjectionResult } from './ejection.ts'
export {
  AnswerCache,
  Flight,
  type CacheDecision,
  type CacheOptions,
  type CacheQuestion,
} from './cache.ts'
export { RateLimit, type RateLimitDecision, type RateLimitOptions } from './rate-limit.ts'
export {
  Admission,
  admissionNumbers,
  criticalities,
  levelOf,
  type AdmissionOptions,
  type Arrival,
  type Criticality,
} from './admission.ts'
export { type Called, QueueTime } from './queue-time.ts'
export { UsualTime } from './usual-time.ts'
export { type Guest, WaitingLine } from './waiting-line.ts'
export { type DelaySource } from './recent-delays.ts'
export { type AddressRange, clientKey, parseAddressRange } from './client-address.ts'
export { FairSlots } from './fair-slots.ts'
