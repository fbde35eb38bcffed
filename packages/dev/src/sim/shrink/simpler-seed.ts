/**
 * The same violation in a seed where one fault is enough: the shortest way from a hundred faults to one.
 *
 * Intuition: nearly every bug shows with one fault, or with none, but not in every seed in which it shows.
 * Where no fault is enough alone, the next seeds cost less than to look for five that are enough together.
 *
 * Invariants:
 *   W1. What is given failed the same check, in the seed of `violation` or in one that follows it. Only
 *       where that one check needs more than a few faults, another check that needs fewer is better: one
 *       mistake breaks several.
 *   W2. At most `SEEDS_MAX` other seeds are run, and none for what `byOne` shrinks, nor for faults
 *       that were planned.
 */
import type { System } from 'holdfast/internal'
import type { SimulateWith, Violation, ViolationKind } from '../options.ts'
import { simulateEach } from '../simulate.ts'
import { isAlike } from './trial-runner.ts'
import { Tried } from './single-client.ts'
import { FAULTS_SMALL, hastened, Search, shrink, type Shrunk } from './shrink.ts'

/** Other seeds that are tried, the events that they may take, and violations in all. */
const SEEDS_MAX = 20
const EVENTS_MAX = 30_000
const FOUND_MAX = 5

/** Shrinks the violation, or the same of another seed if that is shorter. `undefined` as for `shrink`. */
export async function shrinkSimplest(
  system: System,
  options: SimulateWith,
  violation: Violation,
): Promise<Shrunk | undefined> {
  if (options.plan !== undefined) return shrink(system, options, violation)
  const searches: Search[] = []
  const tried = new Tried()
  const others: Violation[] = []
  for await (const each of alike(system, options, violation, others)) {
    const search = new Search(system, options, each, tried)
    const shrunk = await search.byOne()
    if (shrunk !== undefined) return shrunk
    searches.push(search)
  }
  const shrunk = await firstShrunk(searches.toSorted(byFaults))
  if (shrunk === undefined || shrunk.faults.length <= FAULTS_SMALL) return shrunk
  const aside = simplestOfAll([...(shrunk.aside === undefined ? [] : [shrunk.aside]), ...others])
  const again = aside && (await shrink(system, options, aside))
  return again !== undefined && again.faults.length < shrunk.faults.length ? again : shrunk
}

/** The violation, and then the same of the seeds that follow. What else fails there is added to `others`. */
async function* alike(
  system: System,
  options: SimulateWith,
  violation: Violation,
  others: Violation[],
): AsyncGenerator<Violation> {
  yield violation
  const hasty = hastened(options, violation)
  let [found, events] = [1, 0]
  for (let tried = 1; tried <= SEEDS_MAX && events < EVENTS_MAX && found < FOUND_MAX; tried += 1) {
    const seeds = [(violation.seed + tried) % 2 ** 32]
    // oxlint-disable-next-line no-await-in-loop -- one after another: the first may be enough.
    const [result] = await simulateEach(system, { ...hasty, seeds })
    events += result?.events ?? 0
    const same = result?.violations.find((each) => isAlike(each, violation))
    if (same === undefined) {
      others.push(...(result?.violations ?? []))
      continue
    }
    found += 1
    yield same
  }
}

/** The first that fails again: what failed in haste alone does not. */
async function firstShrunk(searches: readonly Search[]): Promise<Shrunk | undefined> {
  for (const search of searches) {
    // oxlint-disable-next-line no-await-in-loop -- one after another: the first is enough.
    const shrunk = await search.byMany()
    if (shrunk !== undefined) return shrunk
  }
  return undefined
}

function byFaults({ violation: one }: Search, { violation: other }: Search): number {
  return one.faults.length - other.faults.length
}

/** What the user said must be true. Of what else is wrong, he may know. */
const OWN: ReadonlySet<ViolationKind> = new Set(['always', 'settled', 'eventually'])

/**
 * The violation to explain: of one check, a sentence of the user's if one is not true, the one with the fewest
 * faults, which is the cheapest to shrink.
 */
export function simplest(violations: readonly Violation[]): Violation | undefined {
  const first = violations.find(({ kind }) => OWN.has(kind)) ?? violations[0]
  return simplestOfAll(violations.filter((each) => first !== undefined && isAlike(each, first)))
}

function simplestOfAll(violations: readonly Violation[]): Violation | undefined {
  return violations.toSorted((one, other) => one.faults.length - other.faults.length)[0]
}
