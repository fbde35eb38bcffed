import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { checkFencing, type FencingEntry } from './fencing.ts'

function entry(
  what: FencingEntry['what'],
  holder: string,
  token: bigint,
  resource = 'relay',
): FencingEntry {
  return { what, resource, holder, token }
}

test('old-token-is-never-accepted: a write with an old fencing token is reported once a newer one has been granted', () => {
  const history = [
    entry('granted', 'a', 1n),
    entry('accepted', 'a', 1n),
    entry('granted', 'b', 2n),
    entry('accepted', 'a', 1n),
  ]

  assert.deepEqual(checkFencing(history), [
    {
      rule: 'old-token',
      message: 'relay: accepted token 1 of a after token 2 of b',
    },
  ])
})

test('old-token-is-never-accepted: an old fencing token that is rejected or used on another resource is not a violation', () => {
  const newer = [entry('granted', 'a', 1n), entry('accepted', 'b', 2n)]

  assert.deepEqual(checkFencing([...newer, entry('refused', 'a', 1n)]), [])
  assert.deepEqual(checkFencing([...newer, entry('accepted', 'a', 1n, 'other')]), [])
})

test('old-token-is-never-accepted: a rejected fencing token does not count toward the highest one', () => {
  const history = [entry('granted', 'a', 1n), entry('refused', 'b', 9n), entry('accepted', 'a', 1n)]

  assert.deepEqual(checkFencing(history), [])
})

test('fencing-token-is-never-shared: two holders with the same fencing token are reported', () => {
  const findings = checkFencing([entry('granted', 'a', 7n), entry('accepted', 'b', 7n)])

  assert.deepEqual(findings, [
    { rule: 'shared-token', message: 'relay: token 7 is used by a and by b' },
  ])
})

test('old-token-is-never-accepted: a store that compares fencing tokens passes, and one that does not fails', async () => {
  const attempts = fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 40 })
  await fc.assert(
    fc.property(attempts, (tokens) => {
      const highest = (count: number): number => Math.max(0, ...tokens.slice(0, count))
      const fenced = tokens.map((token, index) =>
        entry(token < highest(index) ? 'refused' : 'accepted', `h${token}`, BigInt(token)),
      )
      const unfenced = tokens.map((token) => entry('accepted', `h${token}`, BigInt(token)))
      const isSorted = tokens.every((token, index) => token >= highest(index))

      assert.deepEqual(checkFencing(fenced), [])
      assert.equal(checkFencing(unfenced).length === 0, isSorted)
    }),
  )
})
