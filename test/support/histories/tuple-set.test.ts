import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { SearchBudget } from './search-limits.ts'
import { TupleSet } from './tuple-set.ts'

const tuples = fc.array(fc.tuple(fc.integer({ min: 0, max: 9 }), fc.nat(), fc.constantFrom(0, 1)), {
  maxLength: 600,
})

test('tuples-are-added-once: add returns true exactly once for each tuple', async () => {
  await fc.assert(
    fc.property(tuples, (all) => {
      const set = new TupleSet(3, new SearchBudget())
      const known = new Set<string>()
      for (const tuple of all) {
        assert.equal(set.add(Int32Array.from(tuple)), !known.has(String(tuple)))
        known.add(String(tuple))
      }
      const stored: string[] = []
      set.forEach((values, offset) => stored.push(String([...values.subarray(offset, offset + 3)])))
      assert.deepEqual(stored, [...known])
    }),
  )
})

test('growth-is-reserved-first: when memory runs out, nothing is added and the budget is marked as exhausted', () => {
  const budget = new SearchBudget({ bytesMax: 10_000 })
  const set = new TupleSet(2, budget)
  let added = 0

  while (set.add(Int32Array.of(added, 0))) added++

  assert.equal(budget.exhausted, 'bytes')
  assert.equal(set.size, added)
  assert.ok(added >= 256 && added <= 10_000 / 8, `${added} tuples were added`)
})

test('released memory can be reused by another set', () => {
  const budget = new SearchBudget({ bytesMax: 5_000 })
  for (let round = 0; round < 20; round++) {
    const set = new TupleSet(2, budget)
    for (let index = 0; index < 100; index++) assert.ok(set.add(Int32Array.of(index, round)))
    set.clear()
  }
})
