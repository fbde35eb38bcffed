import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toDate } from '../../core/base/world/timestamp.ts'
import { type CursorKey, decodeCursor, readPage } from './pagination.ts'

function pageOf(keys: readonly CursorKey[], limit = 1) {
  return readPage({ limit, read: async (count) => keys.slice(0, count), keyOf: (key) => key })
}

test('a page has a cursor only if another row follows', async () => {
  const key = ['é/?', 1.5, true]

  assert.deepEqual(await pageOf([]), { items: [], nextCursor: null })
  assert.deepEqual(await pageOf([key]), { items: [key], nextCursor: null })
  assert.deepEqual(decodeCursor((await pageOf([key, ['z']])).nextCursor ?? ''), key)
})

test('a page whose successor could skip rows is an error', async () => {
  await assert.rejects(pageOf([[1], [1]]), /same key/)
  await assert.rejects(pageOf([[toDate(0) as never], [2]]), /timestamp as text/)
  await assert.rejects(pageOf([['x'.repeat(4_000)], [2]]), /exceeds/)
  await assert.rejects(pageOf([[1]], 0), /limit must be/)
})

test('other text is not a cursor', () => {
  const encoded = ['{}', '[[1]]', '[1e999]', '[1', String.raw`["\u0000"]`].map((text) =>
    Buffer.from(text).toString('base64url'),
  )

  for (const text of ['', 'WzFd!', ...encoded]) assert.equal(decodeCursor(text), null, text)
})
