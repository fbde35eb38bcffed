import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RingBuffer } from './ring-buffer.ts'

test('a reader gets the latest items in order, and the number that it lost', () => {
  const buffer = new RingBuffer<number>(5)
  for (let added = 0; added <= 12; added += 1) {
    for (let cursor = 0; cursor <= added; cursor += 1) {
      const from = Math.max(cursor, added - 5)
      const next = Math.min(from + 3, added)
      const items = Array.from({ length: next - from }, (_, index) => from + index)
      assert.deepEqual(buffer.read(cursor, 3), {
        items,
        next,
        lost: from - cursor,
        hasMore: next < added,
      })
    }
    buffer.add(added)
  }
})
