/**
 * A claim returns only small payloads, and the worker reads the others afterward (`core/queue/large-items.ts`).
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { openQuotaRig } from '../../core/queue/quota-rig.ts'
import { range, SECOND } from './rig.ts'

type Rig = Awaited<ReturnType<typeof openQuotaRig>>

const INPUTS = {
  random: () => randomBytes(300_000).toString('hex'),
  compressible: () => 'x'.repeat(600_000),
}

/** Starts a worker whose responses arrive at this speed. Returns the size of the largest response to a claim. */
async function addSlowWorker(rig: Rig, work: object, bytesPerMs: number) {
  const worker = await rig.addWorker(work)
  const largest = { bytes: 0 }
  worker.intercept = async (text, send) => {
    const result = await send()
    const { length } = JSON.stringify(result)
    if (text.includes('job_claim')) largest.bytes = Math.max(largest.bytes, length)
    if (length > 10_000) await rig.time.sleep(Math.ceil(length / bytesPerMs))
    return result
  }
  return largest
}

for (const [name, createInput] of Object.entries(INPUTS))
  test(`large ${name} inputs run once on a slow link, and no claim returns them`, async () => {
    await using rig = await openQuotaRig()
    const work = job<string>({
      name: 'work',
      retry: { maxAttempts: 1 },
      run: ({ input, attempt }) => rig.call(`${input.length} ${attempt}`),
    })
    const largest = await addSlowWorker(rig, { jobs: [work] }, 400)
    const inputs = [...range(12).map(createInput), 'small']
    await rig.jobs.enqueueMany(
      work,
      inputs.map((input) => ({ input })),
    )

    await rig.time.advanceUntil(() => rig.calls.length === inputs.length)
    await rig.time.advance(SECOND, 20)

    assert.deepEqual(rig.labels(), ['5 1', ...range(12).map(() => '600000 1')])
    assert.ok(largest.bytes < 10_000, `${largest.bytes} bytes`)
  })

test('the response of a claim is bounded for many inputs that are each small', async () => {
  await using rig = await openQuotaRig()
  const work = job<string>({ name: 'work', concurrency: 250, run: () => rig.call('') })
  const largest = await addSlowWorker(rig, { jobs: [work] }, 100_000)
  const entries = range(250).map(() => ({ input: randomBytes(500).toString('hex') }))
  await rig.jobs.enqueueMany(work, entries)

  await rig.time.advanceUntil(() => rig.calls.length === 250)

  assert.ok(largest.bytes < 65_536, `${largest.bytes} bytes`)
})

test('completions-keep-their-slots: large results do not pile up in a worker', async () => {
  await using rig = await openQuotaRig()
  const result = 'x'.repeat(1_000_000)
  const work = job({ name: 'work', concurrency: 3, result: z.string(), run: () => result })
  const worker = await rig.addWorker({ jobs: [work] })
  let peak = 0
  worker.intercept = async (text, send) => {
    const response = await send()
    if (!text.includes('job_claim')) return response
    const { rows } = await rig.db.query(`select from hf.job where status = 'running'`)
    peak = Math.max(peak, rows.length)
    return response
  }
  await rig.jobs.enqueueMany(
    work,
    range(8).map((input) => ({ input })),
  )
  await rig.time.notify()

  assert.equal(peak, 3)
})

test('a run with a large input continues after each wait', async () => {
  await using rig = await openQuotaRig()
  const work = workflow<string>({
    name: 'work',
    id: () => 'only',
    async run(w, input) {
      await w.sleep('rest', '5s')
      await w.step('call', () => rig.call(`${input.length}`))
    },
  })
  await addSlowWorker(rig, { workflows: [work] }, 1_000)
  await rig.workflows.start(work, INPUTS.random())

  await rig.time.advanceUntil(() => rig.calls.length === 1)

  assert.deepEqual(rig.labels(), ['600000'])
})

test('a large job whose read fails starts later, without having used its only attempt', async () => {
  await using rig = await openQuotaRig()
  const work = job<string>({ name: 'work', retry: { maxAttempts: 1 }, run: () => rig.call('') })
  const worker = await rig.addWorker({ jobs: [work] })
  worker.intercept = async (text, send) => {
    if (!text.includes('with recursive portion')) return send()
    worker.intercept = undefined
    await rig.time.sleep(7 * SECOND)
    return send()
  }
  await rig.jobs.enqueue(work, INPUTS.compressible())

  await rig.time.advanceUntil(() => rig.calls.length === 1)

  assert.ok(rig.time.nowMs < 12 * SECOND, `${rig.time.nowMs} ms`)
})
