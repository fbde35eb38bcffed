/**
 * The open streams of a session, beside a map that is asked the same.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seeded } from '../../../../../test/support/queueing.ts'
import { Streams } from './stream-table.ts'

const byNumber = (one: { readonly stream: number }, other: { readonly stream: number }): number =>
  one.stream - other.stream

test('T1: streams are found as in a map, however long some of them stay open', () => {
  const draw = seeded(7)
  const below = (end: number): number => Math.floor(draw() * end)
  const streams = new Streams()
  const expected = new Map<number, { readonly stream: number }>()
  let last = 0

  for (let step = 0; step < 20_000; step += 1) {
    const isNew = expected.size < 40 || below(2) === 0
    if (isNew) {
      // Numbers rise, and a stranger may leave out as many as he likes.
      last += 1 + (below(100) === 0 ? below(5_000) : 0)
      const opened = { stream: last }
      streams.add(opened)
      expected.set(last, opened)
    } else {
      // Mostly the last ones; some stay open while thousands come and go.
      const all = [...expected.values()]
      const ended = all[Math.max(0, all.length - 1 - below(30))]
      assert.ok(ended)
      streams.remove(ended)
      streams.remove(ended)
      expected.delete(ended.stream)
      assert.equal(streams.get(ended.stream), undefined)
    }
    const asked = 1 + below(last)
    assert.equal(streams.get(asked), expected.get(asked))
    assert.equal(streams.size, expected.size)
  }

  assert.deepEqual(streams.all().toSorted(byNumber), [...expected.values()])
})
