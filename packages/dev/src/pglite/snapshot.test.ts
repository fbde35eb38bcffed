import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Snapshotter } from './snapshot.ts'

const PAGE_BYTES = 64 * 1024
const IS_DIRECTORY = 0o040000

test('restore-covers-everything-observable: restore zeroes pages that were empty, whether between used pages, after them or at the end', () => {
  const HEAPU8 = new Uint8Array(8 * PAGE_BYTES)
  const root = { mode: IS_DIRECTORY, usedBytes: 0, contents: {} }
  const FS = { root, streams: [], nameTable: [], nextInode: 1, currentPath: '/' }
  const snapshotter = new Snapshotter({ HEAPU8, FS })
  for (const page of [0, 1, 4]) HEAPU8.fill(1 + page, page * PAGE_BYTES, (page + 1) * PAGE_BYTES)
  const before = HEAPU8.slice()
  const snapshot = snapshotter.take()

  for (const page of [0, 2, 3, 4, 5, 7]) HEAPU8[(page + 1) * PAGE_BYTES - 1] = 99
  snapshotter.restore(snapshot)

  assert.ok(Buffer.from(HEAPU8.buffer).equals(before))
})
