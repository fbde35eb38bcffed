import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { command, contract, query } from '../../../calls/model/contract.ts'
import { edge } from '../../../calls/model/edge.ts'
import { reconcile, type ReconciliationOptions, repairWith } from './reconciliation.ts'
import { recordsQuery } from './record-queries.ts'

const input = z.object({ id: z.string() })
const owner = contract('owner', {
  left: recordsQuery(),
  right: recordsQuery(),
  other: query({ input, output: input }),
  derived: command({ input, idempotencyKey: ({ id }) => id }),
  unkeyed: command({ input }),
})
const plain = edge(owner, { deadline: '1s', only: 'all' })
const valid: ReconciliationOptions = {
  expected: plain.left,
  actual: plain.right,
  every: '1m',
  grace: '1m',
}

test('invalid options are rejected with the way to fix them', () => {
  const cached = edge(owner, {
    deadline: '1s',
    only: ['left'],
    ops: { left: { cache: { maxAge: '1s' } } },
  })
  const cases: readonly (readonly [object, RegExp])[] = [
    [{ grace: undefined }, /`grace` must be at least 1s/],
    [{ every: '10ms' }, /`every` must be at least 1s/],
    [{ actual: plain.left }, /are the same/],
    [{ actual: plain.other }, /declared with recordsQuery\(\)/],
    [{ actual: undefined }, /declared with recordsQuery\(\)/],
    [{ expected: cached.left }, /has a cache or a fallback/],
    [{ maxDrift: 0.01 }, /a number of records from 1 to 10000/],
    [{ repairs: [() => undefined] }, /results of repairWith/],
    [{ repair: [] }, /unknown option 'repair'/],
  ]
  for (const [change, message] of cases)
    assert.throws(() => reconcile('items', { ...valid, ...change }), message)
})

test('a repair needs a key of its own, so that it is neither repeated nor taken for the original call', () => {
  assert.throws(() => repairWith(plain.derived, ({ key }) => ({ id: key })), /'from-caller'/)
  assert.throws(() => repairWith(plain.unkeyed, ({ key }) => ({ id: key })), /'from-caller'/)
})
