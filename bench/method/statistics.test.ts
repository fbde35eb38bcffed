import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ahead, exponent, lead, located, median, quantile, spread, within } from './statistics.ts'

test('the median is the middle value, or the mean of the two middle ones', () => {
  assert.equal(median([9, 1, 5]), 5)
  assert.equal(median([9, 1, 5, 7]), 6)
  assert.ok(Number.isNaN(median([])))
})

test('a quantile is a value that was measured', () => {
  const values = Array.from({ length: 100 }, (_, index) => index + 1)

  assert.equal(quantile(values, 0.99), 100)
  assert.equal(quantile(values, 0.5), 51)
  assert.equal(quantile([7], 0.99), 7)
})

test('one bad round is not a spread', () => {
  const calm = spread([100, 101, 99, 100, 102])
  const withOutlier = spread([100, 101, 99, 100, 900])

  assert.ok(calm < 0.02, `${calm}`)
  assert.ok(withOutlier < 0.02, `${withOutlier}`)
  assert.ok(spread([50, 100, 150, 60, 140]) > 0.3)
})

test('S1: a ratio above 1 means ahead, for times and for rates', () => {
  assert.equal(ratio([10, 10], [20, 20], 'less'), 2)
  assert.equal(ratio([10, 10], [20, 20], 'more'), 0.5)
})

function ratio(...of: Parameters<typeof ahead>): number {
  return Number(ahead(...of).value.toFixed(6))
}

test('what fell below nothing has no ratio', () => {
  assert.ok(Number.isNaN(ratio([-1, 2], [-3, -4], 'less')))
  assert.ok(Number.isNaN(ratio([-1, 2, 2], [3, 4, 4], 'less')))
  assert.ok(Number.isNaN(lead(-1.36, -0.02, 'less')))
})

test('S2: a machine that slows down for everybody leaves the ratio as it is', () => {
  const subject = [10, 10, 40, 80, 20]
  const reference = subject.map((value) => value * 3)

  assert.equal(ratio(subject, reference, 'less'), 3)
})

test('S2: a ratio is taken in each round, because medians of all rounds may come from different ones', () => {
  const subject = [10, 40, 10]
  const reference = [20, 80, 80]

  assert.equal(median(reference) / median(subject), 8)
  assert.equal(ratio(subject, reference, 'less'), 2)
})

test('S2: a round that one of the two sat out does not count', () => {
  assert.equal(ratio([10, undefined, 10], [20, 90, 20], 'less'), 2)
})

test('who is ahead of nothing is so without a bound, and one such round moves no ratio', () => {
  assert.equal(ratio([5, 5], [0, 0], 'more'), Infinity)
  assert.equal(ratio([5, 5, 5, 5, 5], [5, 5, 0, 5, 5], 'more'), 1)
  assert.equal(ratio([5, 5], [5, 0], 'more'), Infinity, 'half of the rounds are not one of many')
  assert.ok(Number.isNaN(ratio([0, 0], [0, 0], 'more')))
})

test('S3: an interval leaves out what 95 of 100 medians would, and fewer than six values have none', () => {
  const ten = [10, 1, 9, 2, 8, 3, 7, 4, 6, 5]

  assert.deepEqual(located(ten), { value: 5.5, low: 2, high: 9 })
  assert.equal(within(located(ten)), 3.5 / 5.5)
  assert.deepEqual(located([3, 1, 2, 4, 6, 5]), { value: 3.5, low: 1, high: 6 })
  assert.equal(within(located([7, 7, 7, 7, 7])), Infinity)
  assert.equal(within(located([7, 7, 7, 7, 7, 7])), 0)
})

test('S3: a program that runs in two ways is told by its interval, and one bad start is not', () => {
  assert.ok(within(located([10, 14, 10, 14, 10, 14, 14, 10, 14])) >= 0.28)
  assert.equal(within(located([10, 10, 10, 10, 10, 10, 10, 10, 90])), 0)
})

test('an exponent is 0 for what stays flat, 1 for what grows in proportion, whatever one point does', () => {
  assert.equal(exponent(points(() => 7)).toFixed(6), '0.000000')
  assert.equal(exponent(points((size) => 3 * size)).toFixed(6), '1.000000')
  assert.equal(exponent(points((size) => 3 * Math.sqrt(size))).toFixed(6), '0.500000')
  assert.ok(
    exponent([
      [10, 7],
      [100, 9],
      [1_000, 7],
    ]) < 0.01,
  )
})

function points(cost: (size: number) => number): readonly (readonly [number, number])[] {
  return [10, 100, 1_000].map((size) => [size, cost(size)] as const)
}
