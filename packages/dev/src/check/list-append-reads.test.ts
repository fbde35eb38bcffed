/**
 * Appends that nobody read afterwards, or somebody too early: what can be said of them.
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

test('a lost update is found though nobody read the list afterwards', () => {
  const both = [txn('t1', [0, 9], empty, append(1)), txn('t2', [0, 9], empty, append(2))]

  const { anomalies } = checkListAppend(both, { level: 'snapshot-isolation' })

  assert.deepEqual(anomalies, [
    {
      kind: 'lost-update',
      words: 't1 and t2 read [] of x, and each appended to it',
      transactions: ['t1', 't2'],
    },
  ])
  assert.equal(checkListAppend(both, { level: 'read-committed' }).verdict, 'isolated')
})

test('an append that was acknowledged before a read and is not in it is found among many others', () => {
  const late = Array.from({ length: 30 }, (_, n) => txn(`late${n}`, [10, 20], append(n)))
  const history = [...late, txn('reader', [5, 6], empty), txn('lost', [0, 1], append('lost'))]

  const { anomalies } = checkListAppend(history)

  assert.deepEqual(
    anomalies.map(({ kind, transactions }) => [kind, transactions.toSorted()]),
    [['realtime', ['lost', 'reader']]],
  )
})

test('A3: whoever was not heard of has committed all of it, if any of it was read', () => {
  const other = { f: 'append', key: 'y', value: 1 } as const
  const halves = { ...txn('t1', [0, 9], append(1), other), outcome: 'unknown' } as const
  const reader = txn(
    't2',
    [0, 9],
    { f: 'read', key: 'x', values: [1] },
    { f: 'read', key: 'y', values: [] },
  )

  const { anomalies } = checkListAppend([halves, reader])

  assert.deepEqual(
    anomalies.map(({ kind }) => kind),
    ['G-single'],
  )
})

test('a value that is read before its own transaction appends it is found', () => {
  const early = txn('t1', [0, 9], { f: 'read', key: 'x', values: [1] }, append(1))

  const { anomalies } = checkListAppend([early], { level: 'read-committed' })

  assert.deepEqual(
    anomalies.map(({ kind }) => kind),
    ['garbage-read'],
  )
})
