/**
 * Runs whose items and results are each within the limit, but large together. In virtual time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { range } from '../../conformance/work-queue/rig.ts'
import { openWatchRig } from '../watch/rig.ts'
import { setLimits } from './limits.ts'

const common = { name: 'large', input: z.string(), id: (id: string) => id }
const text = 'é'.repeat(500_000)

test('a fan-out starts large items in several transactions, and counts a huge one as failed', async () => {
  await using rig = await openWatchRig()
  const seen: number[] = []
  const store = job({
    name: 'store',
    input: z.object({ index: z.int(), texts: z.array(z.string()) }),
    run: ({ input }) => void seen.push(input.index),
  })
  const items = range(7).map((index) => ({
    index,
    texts: range(index === 1 ? 10_000 : 1).map(() => text),
  }))
  const large = workflow({
    ...common,
    run: (w) => w.fanOut('all', store, { items, maxFailures: 1 }),
  })
  const worker = await rig.addWorker({ jobs: [store], workflows: [large] })
  let batches = 0
  worker.intercept = (statement, send) => {
    if (statement.includes('.enqueue_jobs(')) batches += 1
    return send()
  }
  await rig.workflows.start(large, 'a')
  const ended = rig.client.workflows.wait(large, 'a', { timeout: '1m' })
  await rig.time.advanceThrough(ended)

  assert.deepEqual((await ended)?.result, { completed: 6, failed: 1 })
  assert.deepEqual(
    seen.toSorted((one, other) => one - other),
    [0, 2, 3, 4, 5, 6],
  )
  assert.equal(batches, 2)
})

test('a fan-out that fails for a large item names the limit and the remedy', async () => {
  await using rig = await openWatchRig()
  const store = job({ name: 'store', input: z.string(), run() {} })
  const large = workflow({
    ...common,
    run: (w) => w.fanOut('all', store, { items: [text + text] }),
  })
  await rig.addWorker({ jobs: [store], workflows: [large] })
  await rig.workflows.start(large, 'a')
  const ended = rig.client.workflows.wait(large, 'a', { timeout: '2s' })
  await rig.time.advanceThrough(ended)

  const reason = /could not start 1 item: .* more than 1048576 bytes.* Save it elsewhere/
  assert.match((await ended)?.failure?.message ?? '', reason)
})

test('parallel steps whose results exceed the limit of the journal park their run', async (t) => {
  setLimits(t, { bytes: 2_000_000 })
  await using rig = await openWatchRig()
  const large = workflow({
    ...common,
    async run(w) {
      await Promise.all(range(4).map((index) => w.step(`read ${index}`, () => text)))
    },
  })
  await rig.addWorker({ workflows: [large] })
  await rig.workflows.start(large, 'a')
  const ended = rig.client.workflows.wait(large, 'a', { timeout: '2s' })
  await rig.time.advanceThrough(ended)

  const run = await ended
  assert.equal(run?.status, 'parked')
  assert.match(run.error ?? '', /more than 3000000 bytes of results/)
})
