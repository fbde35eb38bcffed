/**
 * The smallest failing run that shrinking has found.
 */
import type { Violation } from '../../checks/violation.ts'
import type { SeedResult } from '../../run/results.ts'
import type { RunSubset } from './repro-token.ts'
import type { PassingRun } from './trial-runner.ts'

/** The result of shrinking a failing seed. */
export interface ShrinkResult extends RunSubset {
  readonly seed: number
  /** The original violation. */
  readonly violation: Violation
  /** The number of faults in the original run. */
  readonly faultsBefore: number
  /**
   * True if each remaining fault was shown to be needed. False if the search ran out of budget
   * first.
   */
  readonly isMinimal: boolean
  readonly runs: number
  readonly token: string
  /** The shrunk run, with its trace. */
  readonly result: SeedResult
  readonly passing: PassingRun | undefined
  /**
   * The violation of a different check with the fewest faults, if a trial found one. One bug often
   * fails several checks.
   */
  readonly otherViolation: Violation | undefined
}
