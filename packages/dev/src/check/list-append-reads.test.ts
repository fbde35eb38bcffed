/**
 * Tests for appends that are never read, or are read before they happen.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkListAppend } from './list-append.ts'
import type { Item, ListOperation, Transaction } from './list-append-history.ts'

const empty: ListOperation = { f: 'read', key: 'x', values: [] }
const append = (value: Item): ListOperation => ({ f: 'append', key: 'x', value })

function txn(
  id: string,
  [startedAt, endedAt]: readonly [number, number],
  ...operations: readonly ListOperation[]
): Transaction {
  return { id, process: id, startedAt, endedAt, outcome: 'committed', operations }
}

test('a lost update is detected even if the list is never read afterward', () => {
  const both = [txn('t1', [0, 9], empty, append(1)), txn('t2', [0, 9], empty, append(2))]

  const { anomalies } = checkListAppend(both, { level: 'snapshot-isolation' })

  assert.deepEqual(anomalies, [
    {
      kind: 'lost-update',
      message: 't1 and t2 read [] from x, and each appended to it',
      transactions: ['t1', 't2'],
    },
  ])
  assert.equal(checkListAppend(both, { level: 'read-committed' }).verdict, 'isolated')
})

test('an acknowledged append that a later read misses is detected among many unread appends', () => {
  const late = Array.from({ length: 30 }, (_, n) => txn(`late${n}`, [10, 20], append(n)))
  const history = [...late, txn('reader', [5, 6], empty), txn('lost', [0, 1], append('lost'))]

  const { anomalies } = checkListAppend(history)

  assert.deepEqual(
    anomalies.map(({ kind, transactions }) => [kind, transactions.toSorted()]),
    [['realtime', ['lost', 'reader']]],
  )
})

test('A3: if one append of a transaction with an unknown outcome was read, all of them committed', () => {
  const other = { f: 'append', key: 'y', value: 1 } as const
  const partlyRead = { ...txn('t1', [0, 9], append(1), other), outcome: 'unknown' } as const
  const reader = txn(
    't2',
    [0, 9],
    { f: 'read', key: 'x', values: [1] },
    { f: 'read', key: 'y', values: [] },
  )

  const { anomalies } = checkListAppend([partlyRead, reader])

  assert.deepEqual(
    anomalies.map(({ kind }) => kind),
    ['G-single'],
  )
})

test('a value that is read before the same transaction appends it is detected', () => {
  const early = txn('t1', [0, 9], { f: 'read', key: 'x', values: [1] }, append(1))

  const { anomalies } = checkListAppend([early], { level: 'read-committed' })

  assert.deepEqual(
    anomalies.map(({ kind }) => kind),
    ['garbage-read'],
  )
})
