/** A burst of enqueues overflowed the queue of the worker's pool, which holds 1,000. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { mail, startOn } from '../producer-rig.ts'

test('1,200 concurrent enqueues are stored, and the worker runs jobs meanwhile', async (t) => {
  const url = await freshPostgresUrl()
  const worker = await startOn(url)
  t.after(() => worker.drain())
  await Promise.all(Array.from({ length: 1_200 }, (_, n) => worker.jobs.enqueue(mail, n)))
  const text = `select count(*)::int, min(started_at) < max(enqueued_at) as overlaps from hf.job`
  assert.deepEqual(await queryOnce(url, text), [{ count: 1_200, overlaps: true }])
})
