/**
 * Reliability of a system whose components depend on each other and may be shared.
 *
 * Multiplying availabilities along the edges would count a database twice if two services need it,
 * as if it could be up for one and down for the other. Instead, each component that is always
 * required is multiplied in once. A shared component behind a choice of alternatives is handled by
 * conditioning on its state, first up and then down: R = Σ P(S = s) · (R given s). Choices with no
 * component in common are computed separately. Conditioning takes exponential time, so a group with
 * more than 20 shared components is estimated by Monte Carlo sampling, with a confidence interval.
 *
 * Invariants:
 *   R1. With at most SHARED_MAX shared components in each group of choices, the result is exact:
 *       low = high.
 *   R2. Otherwise, the true value lies within [low, high] for 95% of seeds.
 *   R3. Improving a component or adding an alternative never lowers the result.
 *
 * Based on Shannon expansion, as used in fault tree analysis. The interval is the Wilson score
 * interval (1927).
 */
import { assert } from 'holdfast/internal'
import { at } from '../at.ts'
import { diceFrom } from '../prng.ts'

/** A component, which works if it is up and each of its needs is met. */
export interface Part {
  /** The probability that the component itself is up, independently of all others. */
  readonly availability: number
  /** Each need lists the indexes of its alternatives, and is met if at least one of them works. */
  readonly needs: readonly (readonly number[])[]
}

/** The alternatives of one need. */
type Choice = readonly number[]

/** A probability as a 95% confidence interval. The bounds are equal if the value is exact. */
export interface Chance {
  readonly low: number
  readonly high: number
}

/** The probability that a component works, and the components that it always requires. */
export interface Reliability extends Chance {
  /** The indexes of the component's single points of failure, including itself. */
  readonly certain: readonly number[]
}

/**
 * The largest number of shared components for which the result is exact. This requires 2²⁰ cases.
 */
export const SHARED_MAX = 20

const SAMPLES = 20_000
/** The 97.5% quantile of the normal distribution. */
const Z = 1.959_964

/**
 * Computes the reliability of the component at `root`. Asserts that choices do not form a cycle.
 */
export function reliabilityOf(parts: readonly Part[], root: number, seed = 1): Reliability {
  const { certain, choices } = certainParts(parts, root)
  const base = [...certain].reduce((product, each) => product * at(parts, each).availability, 1)
  const rest = choiceChance(parts, choices, certain, seed)
  return { low: base * rest.low, high: base * rest.high, certain: [...certain] }
}

/** Returns the components that the root always requires, and the choices that remain. */
function certainParts(
  parts: readonly Part[],
  root: number,
): { readonly certain: ReadonlySet<number>; readonly choices: readonly Choice[] } {
  const certain = new Set([root])
  for (const each of certain) {
    for (const need of at(parts, each).needs) if (need.length === 1) certain.add(at(need, 0))
  }
  const open = [...certain].flatMap((each) =>
    at(parts, each).needs.filter((need) => need.length > 1),
  )
  return { certain, choices: open.filter((need) => !need.some((each) => certain.has(each))) }
}

/** Returns the probability that every choice is met, given that the required components work. */
function choiceChance(
  parts: readonly Part[],
  choices: readonly Choice[],
  certain: ReadonlySet<number>,
  seed: number,
): Chance {
  if (choices.length === 0) return { low: 1, high: 1 }
  const given = parts.map((part, index) => (certain.has(index) ? SURE : part))
  return independent(given, choices).reduce(
    (product, group) => {
      const { low, high } = groupChance(given, group, seed)
      return { low: product.low * low, high: product.high * high }
    },
    { low: 1, high: 1 },
  )
}

/**
 * Splits choices into groups with no component in common, so that their probabilities can be
 * multiplied.
 */
function independent(parts: readonly Part[], choices: readonly Choice[]): readonly Choice[][] {
  let groups: { readonly reach: ReadonlySet<number>; readonly choices: Choice[] }[] = []
  for (const choice of choices) {
    const own = reachOf(parts, choice)
    const met = groups.filter(({ reach }) => [...own].some((each) => reach.has(each)))
    const merged = {
      reach: new Set([...own, ...met.flatMap(({ reach }) => [...reach])]),
      choices: [...met.flatMap((group) => group.choices), choice],
    }
    groups = [...groups.filter((group) => !met.includes(group)), merged]
  }
  return groups.map((group) => group.choices)
}

/** Returns the components that are reachable from a choice and can fail. */
function reachOf(parts: readonly Part[], choice: Choice): ReadonlySet<number> {
  const reach = new Set(choice)
  for (const each of reach) for (const next of at(parts, each).needs.flat()) reach.add(next)
  return new Set([...reach].filter((each) => !isSure(at(parts, each))))
}

function groupChance(parts: readonly Part[], choices: readonly Choice[], seed: number): Chance {
  const root = parts.length
  const whole = [...parts, { availability: 1, needs: choices }]
  const order = calleesFirst(whole, root)
  const shared = sharedIn(whole, order)
  if (shared.length > SHARED_MAX) return sampled(whole, order, seed)
  const exact = conditioned(whole, [...shared, root], [])
  return { low: exact, high: exact }
}

const SURE: Part = { availability: 1, needs: [] }

/** Returns the components reachable from `root`, each after everything that it needs. */
function calleesFirst(parts: readonly Part[], root: number): readonly number[] {
  const found = new Set<number>()
  const open = new Set<number>()
  const visit = (each: number): void => {
    if (found.has(each)) return
    assert(!open.has(each), 'component dependencies have no cycles')
    open.add(each)
    for (const need of at(parts, each).needs) need.forEach(visit)
    found.add(each)
  }
  visit(root)
  return [...found]
}

/** Returns the components that can fail and are needed more than once, deepest first. */
function sharedIn(parts: readonly Part[], order: readonly number[]): readonly number[] {
  const places = new Map<number, number>()
  for (const each of order)
    for (const target of at(parts, each).needs.flat())
      places.set(target, (places.get(target) ?? 0) + 1)
  return order.filter((each) => (places.get(each) ?? 0) > 1 && !isSure(at(parts, each)))
}

function isSure({ availability, needs }: Part): boolean {
  return availability === 1 && needs.length === 0
}

/**
 * Conditions on each component of `pending` in turn, and returns the probability that the last one
 * works.
 */
function conditioned(
  parts: readonly Part[],
  ahead: readonly number[],
  fixed: (number | undefined)[],
  depth = 0,
): number {
  const each = at(ahead, depth)
  const works = treeChance(parts, each, fixed)
  if (depth === ahead.length - 1) return works
  const given = (state: number): number => {
    fixed[each] = state
    return conditioned(parts, ahead, fixed, depth + 1)
  }
  const ifUp = works > 0 ? works * given(1) : 0
  const ifDown = works < 1 ? (1 - works) * given(0) : 0
  fixed[each] = undefined
  return ifUp + ifDown
}

/**
 * Returns the probability that a component works. All shared components below it must be in
 * `fixed`, so that the rest form a tree.
 */
function treeChance(
  parts: readonly Part[],
  each: number,
  fixed: readonly (number | undefined)[],
): number {
  const { availability, needs } = at(parts, each)
  return needs.reduce((product, need) => {
    const allFail = need.reduce(
      (chance, one) => chance * (1 - (fixed[one] ?? treeChance(parts, one, fixed))),
      1,
    )
    return product * (1 - allFail)
  }, availability)
}

/** Estimates the probability by Monte Carlo sampling, and returns its confidence interval. */
function sampled(parts: readonly Part[], order: readonly number[], seed: number): Chance {
  const dice = diceFrom(seed)
  const works: boolean[] = []
  let count = 0
  for (let sample = 0; sample < SAMPLES; sample += 1) {
    for (const each of order) {
      const { availability, needs } = at(parts, each)
      const isUp = dice() < availability
      works[each] = isUp && needs.every((need) => need.some((one) => works[one] === true))
    }
    if (works[at(order, order.length - 1)] === true) count += 1
  }
  return interval(count / SAMPLES)
}

function interval(share: number): Chance {
  const weight = Z ** 2 / SAMPLES
  const middle = (share + weight / 2) / (1 + weight)
  const half =
    (Z / (1 + weight)) * Math.sqrt((share * (1 - share)) / SAMPLES + weight / 4 / SAMPLES)
  return { low: Math.max(0, middle - half), high: Math.min(1, middle + half) }
}
