import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { ddmin } from './ddmin.ts'

test('the result still fails, and no item can be removed from it', async () => {
  const items = fc.uniqueArray(fc.nat(99), { minLength: 1, maxLength: 40 })
  const cases = items.chain((all) => fc.tuple(fc.subarray(all), fc.constant(all)))

  await fc.assert(
    fc.property(cases, async ([needed, all]) => assertFindsNeeded(needed, all)),
    { numRuns: 200 },
  )
})

test('one fault among a hundred is found in few runs', async () => {
  let runs = 0
  const items = Array.from({ length: 100 }, (_, index) => index)

  const remaining = await ddmin(items, async (subset) => {
    runs += 1
    return subset.includes(42) ? subset : undefined
  })

  assert.deepEqual(remaining, [42])
  assert.ok(runs <= 20, `${runs} runs`)
})

test('items that were not involved in a failure are not tried again', async () => {
  const tried: (readonly number[])[] = []

  const remaining = await ddmin([1, 2, 3, 4, 5, 6, 7, 8], async (subset) => {
    tried.push(subset)
    return subset.includes(7) ? [7] : undefined
  })

  assert.deepEqual(remaining, [7])
  assert.deepEqual(tried, [[], [5, 6, 7, 8]])
})

async function assertFindsNeeded(
  needed: readonly number[],
  items: readonly number[],
): Promise<void> {
  const remaining = await ddmin(items, async (subset) =>
    needed.every((each) => subset.includes(each)) ? subset : undefined,
  )
  assert.deepEqual(remaining, needed)
}
