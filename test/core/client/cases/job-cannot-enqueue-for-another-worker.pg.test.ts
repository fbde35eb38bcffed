/** The list of the jobs that a worker runs was also the list of those that it could start. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { eventually } from '../../../support/eventually.ts'
import { openApplication } from '../rig.ts'

test('jobs, steps and workers start the work of another worker, which inherits their tenant', async () => {
  await using app = await openApplication()
  const holdfast = app.connect()
  const seen: string[] = []
  const indexing = { name: 'index', input: z.string(), result: z.string() }
  const reviewing = { name: 'review', input: z.string(), id: (id: string) => id }
  const [index, review] = [job(indexing), workflow(reviewing)]
  const fullIndex = job({
    ...indexing,
    run: ({ input, tenant }) => (seen.push(`${input} ${tenant}`), 'indexed'),
  })
  const fullReview = workflow({
    ...reviewing,
    run: async (w, input) => void (await w.step('note', () => seen.push(`${input} ${w.tenant}`))),
  })
  const download = job({
    name: 'download',
    async run({ complete }) {
      await holdfast.jobs.enqueue(index, 'client in job')
      return complete(async ({ jobs, workflows }) => {
        await assert.rejects(holdfast.jobs.enqueue(index, 'apart'), /would commit apart/)
        await jobs.enqueue(fullIndex, 'complete')
        await jobs.enqueue(index, 'named', { tenant: 'other' })
        await workflows.start(review, 'run of job')
      })
    },
  })
  const parent = workflow({
    name: 'parent',
    id: () => 'one',
    async run(w) {
      await w.step('enqueue', () => holdfast.jobs.enqueue(index, 'client in step'))
      await w.child('review', review, 'child run')
      await w.fanOut('all', index, { items: ['item'] })
      return w.child('index', index, 'child job')
    },
  })
  await app.startWorker({ jobs: [fullIndex], workflows: [fullReview] })
  const worker = await app.startWorker({ jobs: [download], workflows: [parent] })

  await worker.jobs.enqueue(index, 'worker')
  await worker.jobs.enqueue(download, undefined, { tenant: 'acme' })
  await worker.workflows.start(parent, undefined, { tenant: 'zeta' })

  const result = `select result::text from hf.job where name = 'workflow:parent' and status = 'completed'`
  await eventually(
    async () => seen.length >= 9 && (await app.rows(result)).length > 0,
    'all has run',
  )
  assert.match(String(await app.rows(result)), /indexed/)
  assert.deepEqual(seen.toSorted(), [
    'child job zeta',
    'child run zeta',
    'client in job acme',
    'client in step zeta',
    'complete acme',
    'item zeta',
    'named other',
    'run of job acme',
    'worker undefined',
  ])
  await assert.rejects(app.startWorker({ jobs: [index] }), /job 'index' has no `run`/)
  await assert.rejects(app.startWorker({ workflows: [review] }), /workflow 'review' has no `run`/)
})
