import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { at } from '../lookup.ts'
import { type Component, computeReliability, SHARED_MAX } from './reliability.ts'

const up = (availability: number): Component => ({ availability, needs: [] })
const needs = (...all: readonly (readonly number[])[]): Component => ({
  availability: 1,
  needs: all,
})

function assertClose(actual: number, expected: number): void {
  assert.ok(Math.abs(actual - expected) < 1e-9, `${actual} is not ${expected}`)
}

test('a chain of five services at 99.9% is available 99.501% of the time', () => {
  const components = [needs([1], [2], [3], [4], [5]), ...Array.from({ length: 5 }, () => up(0.999))]

  assertClose(computeReliability(components, 0).low, 0.999 ** 5)
})

test('a database that two services share is counted once', () => {
  // The root needs left and right, and both need the database.
  const components = [
    needs([1], [2]),
    needs([3], [5]),
    needs([4], [5]),
    up(0.99),
    up(0.99),
    up(0.9),
  ]
  const naive = 0.99 * 0.9 * (0.99 * 0.9)

  const { low, high, required } = computeReliability(components, 0)

  assertClose(low, 0.99 * 0.99 * 0.9)
  assert.equal(low, high)
  assert.ok(naive < low - 0.05)
  assert.deepEqual(new Set(required), new Set([0, 1, 2, 3, 4, 5]))
})

test('two alternatives that share a database are not independent', () => {
  // The root needs either left or right, and both need the database, which is 90% available.
  const components = [needs([1, 2]), needs([3], [5]), needs([4], [5]), up(0.99), up(0.99), up(0.9)]
  const naive = 1 - (1 - 0.99 * 0.9) ** 2

  const { low } = computeReliability(components, 0)

  assertClose(low, 0.9 * (1 - 0.01 ** 2))
  assert.ok(naive > low + 0.05)
})

/** Generates components that need only later ones, with up to three alternatives per need. */
const systems = fc.integer({ min: 2, max: 9 }).chain((count) =>
  fc.tuple(
    ...Array.from({ length: count }, (_, index) =>
      fc.record({
        availability: fc.double({ min: 0, max: 1, noNaN: true }),
        needs:
          index === count - 1
            ? fc.constant([])
            : fc.array(
                fc.array(fc.integer({ min: index + 1, max: count - 1 }), {
                  minLength: 1,
                  maxLength: 3,
                }),
                { maxLength: 3 },
              ),
      }),
    ),
  ),
)

/** Computes the reliability by enumerating all 2ⁿ states. */
function enumerateStates(components: readonly Component[]): number {
  let sum = 0
  for (let state = 0; state < 2 ** components.length; state += 1) {
    const isUp = (index: number): boolean => ((state >> index) & 1) === 1
    const works = (index: number): boolean =>
      isUp(index) && at(components, index).needs.every((need) => need.some(works))
    const probability = components.reduce(
      (product, { availability }, index) =>
        product * (isUp(index) ? availability : 1 - availability),
      1,
    )
    if (works(0)) sum += probability
  }
  return sum
}

test('few-shared-components-are-exact: the result equals the sum over all states', async () => {
  await fc.assert(
    fc.property(systems, (components) => {
      const { low, high } = computeReliability(components, 0)

      assertClose(low, enumerateStates(components))
      assert.equal(low, high)
    }),
    { numRuns: 300 },
  )
})

test('the system fails whenever a required component fails', async () => {
  await fc.assert(
    fc.property(systems, (components) => {
      for (const each of computeReliability(components, 0).required)
        assert.equal(
          computeReliability(components.with(each, { ...at(components, each), availability: 0 }), 0)
            .high,
          0,
        )
    }),
    { numRuns: 100 },
  )
})

test('improvements-never-lower-reliability: improving a component never lowers the result', async () => {
  await fc.assert(
    fc.property(systems, fc.nat(), (components, which) => {
      const index = which % components.length
      const better = components.with(index, { ...at(components, index), availability: 1 })

      assert.ok(computeReliability(better, 0).low >= computeReliability(components, 0).low - 1e-12)
    }),
    { numRuns: 100 },
  )
})

/**
 * Builds a row of `count` components in which at least one of every two adjacent components must be
 * up.
 */
function adjacentPairs(count: number): readonly Component[] {
  const choices = Array.from({ length: count - 1 }, (_, index) => [1 + index, 2 + index])
  return [needs(...choices), ...Array.from({ length: count }, () => up(0.9))]
}

/** Computes the probability that no two adjacent components are down, using a recurrence. */
function adjacentPairsProbability(count: number): number {
  let [lastUp, lastDown] = [0.9, 0.1]
  for (let index = 1; index < count; index += 1) {
    const sum = lastUp + lastDown
    lastDown = lastUp * 0.1
    lastUp = sum * 0.9
  }
  return lastUp + lastDown
}

test('few-shared-components-are-exact: the result is exact with 20 shared components', () => {
  // The first and last components are needed only once, so they are not shared.
  const { low, high } = computeReliability(adjacentPairs(SHARED_MAX + 2), 0)

  assertClose(low, adjacentPairsProbability(SHARED_MAX + 2))
  assert.equal(low, high)
})

test('few-shared-components-are-exact: the result is exact for any number of independent choices', () => {
  const root = needs(...Array.from({ length: 40 }, (_, index) => [1 + 2 * index, 2 + 2 * index]))
  const { low, high } = computeReliability([root, ...Array.from({ length: 80 }, () => up(0.9))], 0)

  assertClose(low, 0.99 ** 40)
  assert.equal(low, high)
})

test('estimate-has-confidence-interval: with more shared components, the interval contains the true value for about 95% of seeds', () => {
  const components = adjacentPairs(SHARED_MAX + 5)
  const truth = adjacentPairsProbability(SHARED_MAX + 5)

  const hits = Array.from({ length: 20 }, (_, seed) =>
    computeReliability(components, 0, seed),
  ).filter(({ low, high }) => low <= truth && truth <= high && low < high && high - low < 0.02)

  assert.ok(hits.length >= 17, `${hits.length} of 20 intervals contain ${truth}`)
  assert.deepEqual(computeReliability(components, 0, 7), computeReliability(components, 0, 7))
})
