/** A client that renames columns reads the same results as any other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import postgres from 'postgres'
import { z } from 'zod'
import { openApplication } from '../rig.ts'

test('a duplicate enqueue through `postgres.camel` returns the first job', async () => {
  await using app = await openApplication()
  const remind = job({ name: 'remind', input: z.string(), run() {} })
  const worker = await app.startWorker({ jobs: [remind] })
  const sql = postgres(app.url, { transform: postgres.camel })
  const enqueue = () =>
    sql.begin((tx) => worker.in(tx).jobs.enqueue(remind, 'ada', { uniqueKey: 'ada', delay: '1h' }))

  const first = await enqueue()
  const second = await enqueue()
  await sql.end()

  assert.deepEqual(second, { id: first.id, isNew: false })
  assert.equal(await worker.jobs.cancel(remind, second.id), 'canceled')
})
