import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { FrequentKeys } from './frequent-keys.ts'

test('frequent-keys-are-bounded, counts-are-never-too-high: counts stay within their error bound, in any order of keys', async () => {
  const key = fc.oneof(fc.nat(2), fc.nat(500)).map(String)
  await fc.assert(
    fc.property(fc.array(key, { size: 'large' }), fc.integer({ min: 1, max: 20 }), (keys, size) => {
      const counter = new FrequentKeys(size)
      for (const each of keys) counter.add(each, 0)
      const top = counter.top(Infinity)
      assert.ok(top.length <= size)
      for (const [name, { length }] of Map.groupBy(keys, (each) => each)) {
        const counted = top.find((each) => each.key === name)?.operations ?? 0
        assert.ok(counted <= length && counted >= length - keys.length / (size + 1))
      }
    }),
  )
})

test('a key that becomes hot after many others is reported first', () => {
  const counter = new FrequentKeys(16)
  for (let index = 0; index < 10_000; index += 1) {
    counter.add(`tenant-${index}`, 1)
    if (index >= 8_000) counter.add('acme', 7)
  }
  assert.partialDeepStrictEqual(counter.top(1), [{ key: 'acme', bucket: 7 }])
})
