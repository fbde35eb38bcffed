/** The checks of the soak test find leaks and slowdowns, and accept the shapes of healthy measurements. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyPatch, readSource } from '../injected-bugs/inject.ts'
import { SHORT_RETENTIONS } from './retentions.ts'
import {
  findGrowth,
  findSlowdowns,
  measurePerformance,
  MINUTE_MS,
  type Point,
  windowsOf,
} from './trends.ts'

type Shape = (minute: number) => number

const windows = windowsOf(60 * MINUTE_MS)
const TOLERANCE = { amount: 3, ratio: 0.03 }

const sample = (shape: Shape): Point[] =>
  Array.from({ length: 1_200 }, (_, index) => [index * 3_000, shape(index / 20)])
const grows = (shape: Shape): boolean => findGrowth(sample(shape), windows, TOLERANCE) !== undefined

const HEALTHY: Record<string, Shape> = {
  noise: (minute) => 100 + 5 * Math.sin(minute * 97),
  'periodic cleanup': (minute) => 100 + 20 * (minute % 2),
  'a cache that fills': (minute) => 70 + Math.min(minute, 33),
  'a single step': (minute) => (minute < 42 ? 100 : 150),
  'a spike at the end': (minute) => (minute > 57 ? 900 : 100),
}

for (const [name, shape] of Object.entries(HEALTHY)) {
  test(`${name} passes, but does not hide a leak of 10% per hour`, () => {
    assert.equal(grows(shape), false)
    assert.equal(
      grows((minute) => shape(minute) + minute / 6),
      true,
    )
  })
}

test('a leak is found if it begins late or happens only at deploys', () => {
  assert.ok(grows((minute) => 100 + Math.max(0, minute - 38)))
  assert.ok(grows((minute) => 20 + Math.floor(minute / 5)))
})

test('a measurement that has stopped is an error', () => {
  assert.throws(() => findGrowth(sample(() => 1).slice(0, 900), windows, TOLERANCE), /no samples/)
})

test('the last ten minutes may be at most 20% worse than minutes 10 to 20', () => {
  const [first, , , , last] = windows
  assert.deepEqual(first, { fromMs: 10 * MINUTE_MS, toMs: 20 * MINUTE_MS })
  assert.deepEqual(last, { fromMs: 50 * MINUTE_MS, toMs: 60 * MINUTE_MS })
  const compare = (points: Point[]) =>
    findSlowdowns(measurePerformance(points, first), measurePerformance(points, last))

  assert.deepEqual(compare(sample((minute) => (minute > 59 ? 119 : 100))), [])
  assert.deepEqual(compare(sample((minute) => (minute > 59 ? 121 : 100))), ['p99'])
  assert.deepEqual(compare(sample(() => 100).slice(0, -39)), [])
  assert.deepEqual(compare(sample(() => 100).slice(0, -41)), ['throughput'])
})

test('the constants that the soak test shortens still exist', () => {
  for (const patch of SHORT_RETENTIONS)
    assert.doesNotThrow(() => applyPatch(readSource(patch), patch))
})
