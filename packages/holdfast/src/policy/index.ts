/**
 * Resilience policies as pure state machines: retries, circuit breakers, bulkheads, load balancing,
 * caching and admission control. A policy takes the current time as an argument and returns a
 * decision.
 */
export {
  AdmissionController,
  ADMISSION_CONSTANTS,
  criticalities,
  priorityLevel,
} from './admission.ts'
export {
  attemptTimeoutMs,
  ATTEMPT_CONSTANTS,
  AttemptScheduler,
  type AttemptsPolicy,
  type AttemptStep,
} from './attempts.ts'
export { LoadBalancer, Endpoint } from './balancer.ts'
export { Bulkhead } from './bulkhead.ts'
export { ResponseCache, InFlightRequest } from './cache.ts'
export { CircuitBreaker, BREAKER_CONSTANTS, type BreakerPermit } from './circuit-breaker.ts'
export { type AddressRange, clientKey, isInRanges, parseAddressRange } from './client-address.ts'
export {
  describeInvalidIdentities,
  expandServiceName,
  hasServicePlaceholder,
  type IdentityOptions,
  ServiceIdentities,
} from './service-identity.ts'
export { type Waiter, DropHeadQueue } from './drop-head-queue.ts'
export { EndpointCache } from './endpoint-cache.ts'
export { FairSlots } from './fair-slots.ts'
export { hash32 } from './hash.ts'
export { Hedge, type HedgeOptions } from './hedge.ts'
export type { RandomSource } from './jitter.ts'
export { LatencyEwma } from './latency-ewma.ts'
export { LatencyHistogram } from './latency-histogram.ts'
export { type OutcomeClass, OUTCOME_TRAITS } from './outcome-class.ts'
export { OutlierDetector, OUTLIER_DETECTION_CONSTANTS } from './outlier-detection.ts'
export { QueueDelayEstimator } from './queue-delay.ts'
export { RateLimiter } from './rate-limit.ts'
export { RetryAfterHold } from './retry-after.ts'
export { RetryBudget } from './retry-budget.ts'
export { selectSubset } from './subsetting.ts'
export type { BreakerListener } from './circuit-breaker.ts'
export type { StaleValue } from './cache.ts'
export {
  ActiveOverride,
  describeLimits,
  describeSelector,
  enterOverrides,
  isOverridden,
  isOverrideText,
  leaveOverrides,
  lowestLimit,
  NO_OVERRIDES,
  type OperatorOverride,
  OperatorOverrides,
  type OverrideLimits,
  type OverrideSelector,
  OVERRIDE_PARTS,
  overrideKey,
  type OverridePart,
  partOf,
  unwrapOverride,
} from './overrides.ts'
