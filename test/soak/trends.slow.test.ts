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

/** An hour with 210 requests a minute. Every fifth minute is slower, and one minute in ten has a stall. */
function noisyHour(
  seed: number,
  slowdown: Shape = () => 1,
  tailSlowdown: Shape = () => 1,
): Point[] {
  let state = seed * 1_000_003
  const random = (): number => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647
  return Array.from({ length: 60 }, (_, minute) => {
    const stallMs = random() < 0.1 ? 400 * random() : 0
    return Array.from({ length: 210 }, (__, index): Point => {
      const tailMs = -25 * Math.log(random()) * tailSlowdown(minute) + (index < 20 ? stallMs : 0)
      const ms = (15 + tailMs) * (minute % 5 === 0 ? 1.5 : 1) * slowdown(minute)
      return [(minute + index / 210) * MINUTE_MS, ms]
    })
  }).flat()
}

const countHours = (isCounted: (seed: number) => boolean): number =>
  Array.from({ length: 100 }, (_, index) => index + 1).filter(isCounted).length

const hasWorseP99 = (seed: number): boolean => {
  const hour = noisyHour(seed)
  const [first = 0, , , , last = 0] = windows.map((each) => measurePerformance(hour, each).p99Ms)
  return last > 1.2 * first
}

test('noise is rarely taken for a slowdown, although it often raises the last p99 by 20%', () => {
  assert.ok(countHours(hasWorseP99) >= 10)
  assert.ok(countHours((seed) => findSlowdowns(noisyHour(seed), windows).length > 0) <= 1)
})

const PLANTED: Record<string, readonly [all: Shape, tail?: Shape]> = {
  'a steady slowdown of 50% per hour': [(minute) => 1 + minute / 120],
  'a step of 40% after half an hour': [(minute) => (minute < 35 ? 1 : 1.4)],
  'a slowdown that begins after 40 minutes': [(minute) => 1 + Math.max(0, minute - 40) / 30],
  'a tail that doubles': [() => 1, (minute) => 1 + minute / 60],
}

for (const [name, shapes] of Object.entries(PLANTED))
  test(`${name} is found in the same noise`, () => {
    const found = countHours(
      (seed) => findSlowdowns(noisyHour(seed, ...shapes), windows).length > 0,
    )

    assert.ok(found >= 95, `It was found in ${found} of 100 runs.`)
  })

const without = (count: number) =>
  findSlowdowns(
    sample(() => 100).filter((_, index) => index < 1_000 || index % 20 >= count),
    windows,
  )

test('the last ten minutes may have at most 20% fewer requests than minutes 10 to 20', () => {
  assert.deepEqual(without(3), [])
  assert.deepEqual(without(5), ['throughput'])
})

test('the constants that the soak test shortens still exist', () => {
  for (const patch of SHORT_RETENTIONS)
    assert.doesNotThrow(() => applyPatch(readSource(patch), patch))
})
