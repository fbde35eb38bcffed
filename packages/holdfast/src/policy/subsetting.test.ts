import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { subsetOf } from './subsetting.ts'

const fleet = (size: number): readonly string[] =>
  Array.from({ length: size }, (_, n) => `http://10.0.${Math.floor(n / 250)}.${n % 250}:8080`)

const input = fc.record({
  size: fc.integer({ min: 0, max: 300 }),
  endpointsMax: fc.integer({ min: 1, max: 120 }),
  seed: fc.nat(),
})

test('S1: as many as there may be, in their order', () => {
  fc.assert(
    fc.property(input, ({ size, ...options }) => {
      const all = fleet(size)
      const own = subsetOf(all, options)

      assert.equal(own.length, Math.min(size, options.endpointsMax))
      assert.deepEqual(
        own,
        all.filter((each) => own.includes(each)),
      )
    }),
  )
})

test('S2: where one comes or goes, at most one other takes or leaves its place', () => {
  fc.assert(
    fc.property(input, fc.nat(), ({ size, ...options }, gone) => {
      const all = fleet(size + 1)
      const before = new Set(subsetOf(all, options))
      const after = subsetOf(all.toSpliced(gone % all.length, 1), options)

      assert.ok(after.filter((each) => !before.has(each)).length <= 1)
    }),
  )
})

test('a thousand callers give each of a thousand instances about the same share', () => {
  const all = fleet(1_000)
  const callers = new Map(all.map((each) => [each, 0]))

  for (let seed = 0; seed < 1_000; seed += 1)
    for (const each of subsetOf(all, { endpointsMax: 100, seed }))
      callers.set(each, (callers.get(each) ?? 0) + 1)

  // A hundred each in the mean. Drawn by lot, one in ten thousand would lie outside of these.
  const shares = [...callers.values()]
  assert.ok(
    Math.min(...shares) >= 60 && Math.max(...shares) <= 140,
    `${Math.min(...shares)} to ${Math.max(...shares)}`,
  )
})
