import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkListAppend } from './list-append.ts'
import type { Item, ListOperation, Transaction } from './list-append-history.ts'

function append(key: string, value: Item): ListOperation {
  return { f: 'append', key, value }
}

function read(key: string, values: readonly Item[]): ListOperation {
  return { f: 'read', key, values }
}

function txn(
  id: string,
  times: Pick<Transaction, 'startedAt' | 'endedAt'>,
  operations: readonly ListOperation[],
): Transaction {
  return { id, process: id, ...times, outcome: 'committed', operations }
}

test('read skew is found next to a long transaction that overlaps 2,000 others', () => {
  const keys = Array.from({ length: 10 }, (): Item[] => [])
  const [first = [], second = []] = keys
  const history: Transaction[] = []
  const add = (id: string, ...operations: readonly ListOperation[]): void => {
    const startedAt = 1 + 2 * history.length
    history.push(txn(id, { startedAt, endedAt: startedAt + 1 }, operations))
  }
  for (let n = 0; n < 2_000; n += 1) {
    const [seen, written] = [(n * 7 + 3) % 10, n % 10]
    add(
      `t${n}`,
      read(`k${seen}`, [...(keys[seen] ?? [])]),
      append(`k${written}`, n),
      read('log', []),
    )
    keys[written]?.push(n)
    if (n !== 10) continue
    add('both', append('k0', 'w'), append('k1', 'w'))
    add('half', read('k0', [...first]), read('k1', [...second, 'w']))
    first.push('w')
    second.push('w')
  }
  history.push(
    txn('long', { startedAt: 0, endedAt: 5_000 }, [read('k0', []), append('log', 1)]),
    txn('last', { startedAt: 5_001, endedAt: 5_002 }, [read('log', [1])]),
  )

  const level = 'snapshot-isolation'
  const { verdict, anomalies } = checkListAppend(history, { level })
  assert.deepEqual([verdict, anomalies.map(({ kind }) => kind)], ['anomalous', ['G-single']])
  // If the search for a forbidden anomaly reaches its limit, the verdict must not be 'isolated'.
  assert.equal(checkListAppend(history, { level, visitsMax: 1 }).verdict, 'unknown')
})
