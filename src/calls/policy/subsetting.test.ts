import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { selectSubset } from './subsetting.ts'

const fleet = (size: number): readonly string[] =>
  Array.from({ length: size }, (_, n) => `http://10.0.${Math.floor(n / 250)}.${n % 250}:8080`)

const input = fc.record({
  size: fc.integer({ min: 0, max: 300 }),
  endpointsMax: fc.integer({ min: 1, max: 120 }),
  seed: fc.nat(),
})

test('subset-size-is-fixed: the subset has up to endpointsMax endpoints, in their original order', async () => {
  await fc.assert(
    fc.property(input, ({ size, ...options }) => {
      const all = fleet(size)
      const subset = selectSubset(all, options)

      assert.equal(subset.length, Math.min(size, options.endpointsMax))
      assert.deepEqual(
        subset,
        all.filter((each) => subset.includes(each)),
      )
    }),
  )
})

test('subset-is-stable: removing one endpoint adds at most one other to the subset', async () => {
  await fc.assert(
    fc.property(input, fc.nat(), ({ size, ...options }, removed) => {
      const all = fleet(size + 1)
      const before = new Set(selectSubset(all, options))
      const after = selectSubset(all.toSpliced(removed % all.length, 1), options)

      assert.ok(after.filter((each) => !before.has(each)).length <= 1)
    }),
  )
})

test('a thousand callers are spread about evenly over a thousand instances', () => {
  const all = fleet(1_000)
  const callers = new Map(all.map((each) => [each, 0]))

  for (let seed = 0; seed < 1_000; seed += 1)
    for (const each of selectSubset(all, { endpointsMax: 100, seed }))
      callers.set(each, (callers.get(each) ?? 0) + 1)

  // The mean is 100 callers. With random selection, one instance in ten thousand would fall outside
  // these bounds.
  const counts = [...callers.values()]
  assert.ok(
    Math.min(...counts) >= 60 && Math.max(...counts) <= 140,
    `${Math.min(...counts)} to ${Math.max(...counts)}`,
  )
})
