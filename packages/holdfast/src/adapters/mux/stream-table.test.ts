/**
 * Tests `StreamTable` against a `Map` as the reference model.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../../../test/support/queue-simulator.ts'
import { StreamTable } from './stream-table.ts'

const byNumber = (one: { readonly stream: number }, other: { readonly stream: number }): number =>
  one.stream - other.stream

test('T1: lookups match a Map, however long some streams stay open', () => {
  const random = seededRandom(7)
  const randomBelow = (end: number): number => Math.floor(random() * end)
  const streams = new StreamTable()
  const expected = new Map<number, { readonly stream: number }>()
  let last = 0

  for (let step = 0; step < 20_000; step += 1) {
    const isNew = expected.size < 40 || randomBelow(2) === 0
    if (isNew) {
      // IDs increase, and an untrusted peer may skip any number of them.
      last += 1 + (randomBelow(100) === 0 ? randomBelow(5_000) : 0)
      const opened = { stream: last }
      streams.add(opened)
      expected.set(last, opened)
    } else {
      // Remove mostly recent streams, so that some stay open while thousands of others complete.
      const all = [...expected.values()]
      const ended = all[Math.max(0, all.length - 1 - randomBelow(30))]
      assert.ok(ended)
      streams.remove(ended)
      streams.remove(ended)
      expected.delete(ended.stream)
      assert.equal(streams.get(ended.stream), undefined)
    }
    const id = 1 + randomBelow(last)
    assert.equal(streams.get(id), expected.get(id))
    assert.equal(streams.size, expected.size)
  }

  assert.deepEqual(streams.all().toSorted(byNumber), [...expected.values()])
})
