/**
 * Searches the following seeds for the same violation in a form that needs at most one fault.
 *
 * Almost every bug can be triggered by one fault or none, but not in every seed in which it
 * appears. If no single fault is sufficient, trying the next seeds is cheaper than searching for a
 * combination of faults.
 *
 * Invariants:
 *   simpler-seed-fails-same-check: The result fails the same check, in the seed of `violation` or a later one. The
 *     exception is a check that needs more than a few faults: a different check that needs fewer is then preferred,
 *     because one bug often fails several checks.
 *   extra-seeds-are-bounded: At most `SEEDS_MAX` other seeds are run. None are run if `shrinkToSingleFault` succeeds or
 *     if the faults were planned.
 */
import type { System } from 'holdfast/internal'
import type { SimulateOptionsWithEngine } from '../../run/options.ts'
import type { Violation, ViolationKind } from '../../checks/violation.ts'
import { simulateEach } from '../../run/simulate.ts'
import { isSameCheck } from './trial-runner.ts'
import { TriedPoints } from './single-client.ts'
import {
  SMALL_FAULT_COUNT,
  withShortRecoveryTimeout,
  ShrinkSearch,
  shrink,
  toShrinkResult,
} from './shrink.ts'
import type { ShrinkResult } from './shrink-result.ts'

/**
 * Limits on the other seeds to try, the events that they may use, and the total number of
 * violations.
 */
const SEEDS_MAX = 20
const EVENTS_MAX = 30_000
const FOUND_MAX = 5

/**
 * Shrinks the violation, or the same violation in another seed if that gives a smaller result.
 * Returns `undefined` if it cannot be reproduced.
 */
export async function shrinkSimplest(
  system: System,
  options: SimulateOptionsWithEngine,
  violation: Violation,
): Promise<ShrinkResult | undefined> {
  if (options.plan !== undefined) return shrink(system, options, violation)
  const searches: ShrinkSearch[] = []
  const tried = new TriedPoints()
  const others: Violation[] = []
  for await (const each of findSameViolations(system, options, violation, others)) {
    const search = new ShrinkSearch(system, options, each, tried)
    const shrunk = await search.shrinkToSingleFault()
    if (shrunk !== undefined) return shrunk
    searches.push(search)
  }
  const shrunk = await shrinkFirstReproducible(searches.toSorted(compareFaultCounts))
  if (shrunk === undefined || shrunk.faults.length <= SMALL_FAULT_COUNT) return shrunk
  const single = tried.otherFailure
  if (single !== undefined) return toShrinkResult(single.violation, single.found)
  const otherViolation = selectFewestFaults([
    ...(shrunk.otherViolation === undefined ? [] : [shrunk.otherViolation]),
    ...others,
  ])
  const alternative = otherViolation && (await shrink(system, options, otherViolation))
  return alternative !== undefined && alternative.faults.length < shrunk.faults.length
    ? alternative
    : shrunk
}

/**
 * Yields the violation and then the same violation in later seeds. Adds violations of other checks
 * to `others`.
 */
async function* findSameViolations(
  system: System,
  options: SimulateOptionsWithEngine,
  violation: Violation,
  others: Violation[],
): AsyncGenerator<Violation> {
  yield violation
  const shortOptions = withShortRecoveryTimeout(options, violation)
  let [found, events] = [1, 0]
  for (let tried = 1; tried <= SEEDS_MAX && events < EVENTS_MAX && found < FOUND_MAX; tried += 1) {
    const seeds = [(violation.seed + tried) % 2 ** 32]
    const [result] = await simulateEach(system, { ...shortOptions, seeds })
    events += result?.events ?? 0
    const same = result?.violations.find((each) => isSameCheck(each, violation))
    if (same === undefined) {
      others.push(...(result?.violations ?? []))
      continue
    }
    found += 1
    yield same
  }
}

/**
 * Shrinks the first violation that can be reproduced. A violation that was caused only by the
 * shortened recovery timeout is not reproducible (shortened-timeout-proves-nothing in `shrink.ts`).
 */
async function shrinkFirstReproducible(
  searches: readonly ShrinkSearch[],
): Promise<ShrinkResult | undefined> {
  for (const search of searches) {
    const shrunk = await search.shrinkMultipleFaults()
    if (shrunk !== undefined) return shrunk
  }
  return undefined
}

function compareFaultCounts(one: ShrinkSearch, other: ShrinkSearch): number {
  return one.sufficientFaults.length - other.sufficientFaults.length
}

/**
 * The kinds of user-defined invariants. They take priority, since the user may already know about
 * other problems.
 */
const USER_INVARIANT_KINDS: ReadonlySet<ViolationKind> = new Set([
  'always',
  'finally',
  'eventually',
])

/**
 * Selects the violation to explain. It picks one check, preferring a user-defined invariant, and
 * returns that check's violation with the fewest faults, which is the cheapest to shrink.
 */
export function selectSimplestViolation(violations: readonly Violation[]): Violation | undefined {
  const first = violations.find(({ kind }) => USER_INVARIANT_KINDS.has(kind)) ?? violations[0]
  return selectFewestFaults(
    violations.filter((each) => first !== undefined && isSameCheck(each, first)),
  )
}

function selectFewestFaults(violations: readonly Violation[]): Violation | undefined {
  return violations.toSorted((one, other) => one.faults.length - other.faults.length)[0]
}
