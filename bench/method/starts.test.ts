import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Opened } from './bench.ts'
import { severalStarts } from './starts.ts'

/** Each start says which one it is; the third fails. */
function numbered(closed: number[]): () => Promise<Opened> {
  let started = 0
  return async () => {
    const start = (started += 1)
    if (start === 3) throw new Error('no third')
    return { sample: async () => ({ start }), close: async () => void closed.push(start) }
  }
}

test('each window is taken of the next start', async () => {
  const opened = await severalStarts(2, numbered([]))

  const windows = [await opened.sample(0), await opened.sample(0), await opened.sample(0)]

  assert.deepEqual(windows, [{ start: 1 }, { start: 2 }, { start: 1 }])
})

test('where a start fails, those before it are closed', async () => {
  const closed: number[] = []

  await assert.rejects(severalStarts(3, numbered(closed)), /no third/)

  assert.deepEqual(closed, [1, 2])
})
