/**
 * The bounds on receipts, and the declarations that are refused.
 */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { contract, edge, service, sql, system } from 'holdfast/services'
import {
  formatReceiptChanges,
  readerSuffix,
  ReceiptSet,
  toPlaceholder,
} from '../../../src/calls/positions/receipts.ts'
import { buildBlog } from '../../support/read-model/system.ts'

const receiptAt = (ms: number, reader = 'feed'): string =>
  ms.toString(16).padStart(12, '0') + hash('sha256', String(ms)).slice(0, 20) + readerSuffix(reader)

test('a full set affects only the readers whose receipts it drops', () => {
  const set = new ReceiptSet([receiptAt(1, 'search'), receiptAt(2, 'search')])
  const young = Array.from({ length: 32 }, (_, index) => receiptAt(3 + index))
  set.add(young)

  assert.deepEqual(set.all, [toPlaceholder(receiptAt(2, 'search')), ...young])
})

test('a client that only writes gets headers of a bounded size', () => {
  let kept: readonly string[] = []
  for (let round = 0; round < 30; round += 1) {
    const set = new ReceiptSet(kept)
    set.add(Array.from({ length: 16 }, (_, index) => receiptAt(16 * round + index)))
    kept = set.all

    assert.ok(formatReceiptChanges(set.changes() ?? assert.fail()).length < 1_000)
    assert.ok(kept.length <= 33)
  }
})

test('a cache in front of a read model is refused, also behind another service', () => {
  const { blog, web } = buildBlog()
  const uses = [
    edge(web, { deadline: '5s', only: ['list'], ops: { list: { cache: { maxAge: '1s' } } } }),
  ]
  const db = sql({ migrations: new URL('file:///nowhere/') })
  const page = service(contract('page', {}), db, { uses, handlers: {} })

  assert.throws(
    () => system('blog', { services: [...blog.services, page] }),
    /'page' caches 'web\.list'/,
  )
})
