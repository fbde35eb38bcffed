/**
 * Batches and pages of jobs whose inputs are each within the limit, but large together.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, job } from 'holdfast'
import pg from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'

const store = job({ name: 'store', input: z.object({ index: z.int(), text: z.string() }) })
const text = 'é'.repeat(500_000)
const entriesOf = (length: number) =>
  Array.from({ length }, (_, index) => ({ input: { index, text } }))

test('a batch of several statements is atomic and keeps its order, and its pages are bounded', async (t) => {
  const url = await freshPostgresUrl()
  const holdfast = connect({ environment: { DATABASE_URL: url } })
  const db = new pg.Pool({ connectionString: url })
  t.after(() => Promise.all([holdfast.close(), db.end()]))
  assert.equal((await holdfast.jobs.count(store)).count, 0)

  await db.query(
    `alter table hf.job add constraint late check (input::text not like '{"index":10,%')`,
  )
  await assert.rejects(holdfast.jobs.enqueueMany(store, entriesOf(11)))
  assert.equal((await holdfast.jobs.count(store)).count, 0)

  const enqueued = await holdfast.jobs.enqueueMany(store, entriesOf(10))
  const { rows } = await db.query<{ id: string }>('select id from hf.job order by wake_at')
  assert.deepEqual(
    rows.map(({ id }) => id),
    enqueued.map(({ id }) => id),
  )

  const first = await holdfast.jobs.list(store)
  const second = await holdfast.jobs.list(store, { after: first.next })
  assert.deepEqual([first.items.length, first.stoppedEarly], [9, true])
  assert.deepEqual([second.items.length, second.next], [1, undefined])
  assert.equal(new Set([...first.items, ...second.items].map(({ id }) => id)).size, 10)
})
