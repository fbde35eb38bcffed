/** An error that a LATIN1 database could not store repeated its work forever. The fix affects the whole process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker, workflow } from 'holdfast'
import { z } from 'zod'
import { freshPostgresUrl } from '../support/databases.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { eventually } from '../support/eventually.ts'

function charge(): void {
  throw new Error('can’t', { cause: new Error('5 €') })
}

test('a job and a step record an error with characters that the database lacks', async (t) => {
  const url = await freshPostgresUrl()
  await queryOnce(url, `create database latin encoding 'LATIN1' locale 'C' template template0`)
  const options = { name: 'pay', input: z.string(), retry: ['10ms'] } as const
  const asJob = job({
    ...options,
    run({ progress }) {
      progress({ done: 1, message: 'Loading…' })
      charge()
    },
  })
  const asStep = workflow({ ...options, id: (id) => id, run: (w) => w.step('charge', charge) })
  const environment = { DATABASE_URL: new URL('latin', url).href, HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ jobs: [asJob], workflows: [asStep], environment })
  t.after(() => worker.drain())

  const { id } = await worker.jobs.enqueue(asJob, 'a')
  await worker.workflows.start(asStep, 'a')

  await eventually(async () => (await worker.workflows.get(asStep, 'a'))?.status === 'failed')
  await eventually(async () => (await worker.jobs.get(asJob, id))?.status === 'failed')
  assert.equal((await worker.jobs.get(asJob, id))?.error, String.raw`Error: can\u2019t`)
})
