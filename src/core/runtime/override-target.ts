/**
 * What an operator can override.
 */
import type { OverrideLimits } from './active-overrides.ts'

/** Something that can be overridden. */
export interface OverrideTarget {
  readonly service: string
  /** Its name in logs and traces. */
  readonly name: string
  /** `job` or `subscription`, and in a service also `requests` or `calls`. */
  readonly kind: string
  /** The declared value of each limit that can be lowered, or `Infinity` if there is none. */
  readonly declared: Omit<OverrideLimits, 'pause'>
  readonly filters: readonly ('tenant' | 'caller')[]
  /** What the operator should expect. */
  readonly effect: string
  /** Why it cannot be overridden at all. */
  readonly refusal?: string | undefined
}

/** A target, without its owner. */
export type Target = Omit<OverrideTarget, 'service'>

/** What a service adds to the targets of its jobs and subscriptions. */
export interface OtherTargets {
  /** Its requests and its calls. */
  readonly targets: readonly Target[]
  /** The names of the subscriptions of all services, for a hint after a mistake. */
  readonly subscriptionNames: readonly string[]
  /** The programs that can call it. */
  readonly callers: readonly string[]
  /** Returns the warning that an operator must confirm, if an override of the target may repeat commands. */
  describeExposure(target: string): string | undefined
}
