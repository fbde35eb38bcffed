/** Keeps a simulation meaningful on the few seeds of a push. See "The two levels" in docs/contributing/tests.md. */
import assert from 'node:assert/strict'
import { getCallSites } from 'node:util'
import type { SimulationResult } from 'holdfast-dev/sim'
import { isFull } from './level.ts'

interface Search {
  /** A seed that is known to show what the test needs. */
  readonly recorded: number
  /** The search covers the seeds from 1 to this one. */
  readonly searchUpTo: number
}

type Verdict = Pick<SimulationResult, 'violations'>
type Run<Result> = (seeds: readonly number[]) => Promise<Result>
type Predicate<Result> = (result: NoInfer<Result>) => boolean

/** Returns a simulation that fails: by default with any violation within a run. Fails the test if there is none. */
export async function findFailure<Result extends Verdict = SimulationResult>(
  search: Search & { readonly isFailure?: Predicate<Result> },
  run: Run<Result>,
): Promise<Result> {
  return findRun(search, run, search.isFailure ?? hasViolation)
}

/**
 * Returns a simulation of a protected system that reaches a rare state, such as a fault at a certain moment. Fails the
 * test if there is none, or if any seed that it tries has a violation.
 */
export async function findProtectedRun<Result extends Verdict = SimulationResult>(
  search: Search & { readonly isReached: Predicate<Result> },
  run: Run<Result>,
): Promise<Result> {
  const result = await findRun(search, run, (each) => hasViolation(each) || search.isReached(each))
  assert.deepEqual(result.violations, [])
  return result
}

/**
 * A push runs only the recorded seed. A change to the code can change what a seed does, so if that seed does not
 * match, the others run until one does, and the new seed is printed. `--full` runs all seeds in one simulation.
 */
async function findRun<Result>(
  { recorded, searchUpTo }: Search,
  run: Run<Result>,
  matches: Predicate<Result>,
): Promise<Result> {
  const caller = getCallSites().find(({ scriptName }) => scriptName.endsWith('.test.ts'))
  const place = caller ? `${caller.scriptName}:${caller.lineNumber}` : 'its test'
  const all = [...new Set([recorded, ...Array.from({ length: searchUpTo }, (_, n) => n + 1)])]
  for (const seeds of isFull ? [all.toSorted((a, b) => a - b)] : all.map((seed) => [seed])) {
    const result = await run(seeds)
    if (!matches(result)) continue
    if (!seeds.includes(recorded))
      console.log(`Seed ${recorded} is out of date. Record seed ${seeds.join()} in ${place}.`)
    return result
  }
  return assert.fail(
    `Neither seed ${recorded} nor any seed up to ${searchUpTo} shows what the test needs.`,
  )
}

/** A `no-result` violation says only that the seeds were too few for some operation to succeed. */
function hasViolation({ violations }: Verdict): boolean {
  return violations.some(({ kind }) => kind !== 'no-result')
}

/** Asserts that a simulation found no violation, although each of these kinds of fault fired. */
export function assertProtected(
  { violations, faultsFired }: Pick<SimulationResult, 'violations' | 'faultsFired'>,
  faults: readonly string[],
): void {
  assert.deepEqual(violations, [])
  assert.ok(faults.length > 0, 'Name the faults that the run must withstand.')
  const missing = faults.filter((kind) => (faultsFired[kind] ?? 0) === 0)
  assert.ok(
    missing.length === 0,
    `These faults never fired, so the run needs more or other seeds: ${missing.join(', ')}. Fired: ${JSON.stringify(faultsFired)}`,
  )
}
