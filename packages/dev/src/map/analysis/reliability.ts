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
 *   few-shared-components-are-exact: With at most SHARED_MAX shared components in each group of choices, the result is
 *     exact: low = high.
 *   estimate-has-confidence-interval: Otherwise, the true value lies within [low, high] for 95% of seeds.
 *   improvements-never-lower-reliability: Improving a component or adding an alternative never lowers the result.
 *
 * Based on Shannon expansion, as used in fault tree analysis. The interval is the Wilson score
 * interval (1927).
 */
import { assert } from 'holdfast/internal'
import { at } from '../lookup.ts'
import { createPrng } from '../prng.ts'

/** A component, which works if it is up and each of its needs is met. */
export interface Component {
  /** The probability that the component itself is up, independently of all others. */
  readonly availability: number
  /** Each need lists the indexes of its alternatives, and is met if at least one of them works. */
  readonly needs: readonly (readonly number[])[]
}

/** The alternatives of one need. */
type Choice = readonly number[]

/** A probability as a 95% confidence interval. The bounds are equal if the value is exact. */
export interface Probability {
  readonly low: number
  readonly high: number
}

/** The probability that a component works, and the components that it always requires. */
export interface Reliability extends Probability {
  /** The indexes of the component's single points of failure, including itself. */
  readonly required: readonly number[]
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
export function computeReliability(
  components: readonly Component[],
  root: number,
  seed = 1,
): Reliability {
  const { required, choices } = findRequired(components, root)
  const base = [...required].reduce(
    (product, each) => product * at(components, each).availability,
    1,
  )
  const rest = choicesProbability(components, choices, required, seed)
  return { low: base * rest.low, high: base * rest.high, required: [...required] }
}

/** Returns the components that the root always requires, and the choices that remain. */
function findRequired(
  components: readonly Component[],
  root: number,
): { readonly required: ReadonlySet<number>; readonly choices: readonly Choice[] } {
  const required = new Set([root])
  for (const each of required) {
    for (const need of at(components, each).needs) if (need.length === 1) required.add(at(need, 0))
  }
  const open = [...required].flatMap((each) =>
    at(components, each).needs.filter((need) => need.length > 1),
  )
  return { required, choices: open.filter((need) => !need.some((each) => required.has(each))) }
}

/** Returns the probability that every choice is met, given that the required components work. */
function choicesProbability(
  components: readonly Component[],
  choices: readonly Choice[],
  required: ReadonlySet<number>,
  seed: number,
): Probability {
  if (choices.length === 0) return { low: 1, high: 1 }
  const given = components.map((component, index) => (required.has(index) ? INFALLIBLE : component))
  return groupIndependent(given, choices).reduce(
    (product, group) => {
      const { low, high } = groupProbability(given, group, seed)
      return { low: product.low * low, high: product.high * high }
    },
    { low: 1, high: 1 },
  )
}

/**
 * Splits choices into groups with no component in common, so that their probabilities can be
 * multiplied.
 */
function groupIndependent(
  components: readonly Component[],
  choices: readonly Choice[],
): readonly Choice[][] {
  let groups: { readonly reachable: ReadonlySet<number>; readonly choices: Choice[] }[] = []
  for (const choice of choices) {
    const own = findReachable(components, choice)
    const overlapping = groups.filter(({ reachable }) =>
      [...own].some((each) => reachable.has(each)),
    )
    const merged = {
      reachable: new Set([...own, ...overlapping.flatMap(({ reachable }) => [...reachable])]),
      choices: [...overlapping.flatMap((group) => group.choices), choice],
    }
    groups = [...groups.filter((group) => !overlapping.includes(group)), merged]
  }
  return groups.map((group) => group.choices)
}

/** Returns the components that are reachable from a choice and can fail. */
function findReachable(components: readonly Component[], choice: Choice): ReadonlySet<number> {
  const reachable = new Set(choice)
  for (const each of reachable)
    for (const next of at(components, each).needs.flat()) reachable.add(next)
  return new Set([...reachable].filter((each) => !isInfallible(at(components, each))))
}

function groupProbability(
  components: readonly Component[],
  choices: readonly Choice[],
  seed: number,
): Probability {
  const root = components.length
  const withRoot = [...components, { availability: 1, needs: choices }]
  const order = postOrder(withRoot, root)
  const shared = findShared(withRoot, order)
  if (shared.length > SHARED_MAX) return estimateBySampling(withRoot, order, seed)
  const exact = conditionOnShared(withRoot, [...shared, root], [])
  return { low: exact, high: exact }
}

const INFALLIBLE: Component = { availability: 1, needs: [] }

/** Returns the components reachable from `root`, each after everything that it needs. */
function postOrder(components: readonly Component[], root: number): readonly number[] {
  const found = new Set<number>()
  const open = new Set<number>()
  const visit = (each: number): void => {
    if (found.has(each)) return
    assert(!open.has(each), 'component dependencies have no cycles')
    open.add(each)
    for (const need of at(components, each).needs) need.forEach(visit)
    found.add(each)
  }
  visit(root)
  return [...found]
}

/** Returns the components that can fail and are needed more than once, deepest first. */
function findShared(components: readonly Component[], order: readonly number[]): readonly number[] {
  const referenceCounts = new Map<number, number>()
  for (const each of order)
    for (const target of at(components, each).needs.flat())
      referenceCounts.set(target, (referenceCounts.get(target) ?? 0) + 1)
  return order.filter(
    (each) => (referenceCounts.get(each) ?? 0) > 1 && !isInfallible(at(components, each)),
  )
}

function isInfallible({ availability, needs }: Component): boolean {
  return availability === 1 && needs.length === 0
}

/**
 * Conditions on each component of `pending` in turn, and returns the probability that the last one
 * works.
 */
function conditionOnShared(
  components: readonly Component[],
  pending: readonly number[],
  fixed: (number | undefined)[],
  depth = 0,
): number {
  const each = at(pending, depth)
  const works = treeProbability(components, each, fixed)
  if (depth === pending.length - 1) return works
  const given = (state: number): number => {
    fixed[each] = state
    return conditionOnShared(components, pending, fixed, depth + 1)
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
function treeProbability(
  components: readonly Component[],
  each: number,
  fixed: readonly (number | undefined)[],
): number {
  const { availability, needs } = at(components, each)
  return needs.reduce((product, need) => {
    const allFail = need.reduce(
      (probability, one) =>
        probability * (1 - (fixed[one] ?? treeProbability(components, one, fixed))),
      1,
    )
    return product * (1 - allFail)
  }, availability)
}

/** Estimates the probability by Monte Carlo sampling, and returns its confidence interval. */
function estimateBySampling(
  components: readonly Component[],
  order: readonly number[],
  seed: number,
): Probability {
  const random = createPrng(seed)
  const works: boolean[] = []
  let count = 0
  for (let sample = 0; sample < SAMPLES; sample += 1) {
    for (const each of order) {
      const { availability, needs } = at(components, each)
      const isUp = random() < availability
      works[each] = isUp && needs.every((need) => need.some((one) => works[one] === true))
    }
    if (works[at(order, order.length - 1)] === true) count += 1
  }
  return wilsonInterval(count / SAMPLES)
}

function wilsonInterval(ratio: number): Probability {
  const weight = Z ** 2 / SAMPLES
  const middle = (ratio + weight / 2) / (1 + weight)
  const half =
    (Z / (1 + weight)) * Math.sqrt((ratio * (1 - ratio)) / SAMPLES + weight / 4 / SAMPLES)
  return { low: Math.max(0, middle - half), high: Math.min(1, middle + half) }
}
