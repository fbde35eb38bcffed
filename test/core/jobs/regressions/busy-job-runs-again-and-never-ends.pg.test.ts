/** A job that blocked the event loop for longer than the fixed lease was taken over again and again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { Client } from 'pg'
import { type AttemptRig, openRigs } from '../../../conformance/attempts/rig.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'

const startRig = await openRigs()

/** Blocks the worker for 22 seconds after it has renewed its lease, while a second one is running. */
async function block(kind: 'job' | 'step', leaseMs: number): Promise<AttemptRig> {
  const parsed = Promise.withResolvers<void>()
  const rig = await startRig(kind, {
    run: () => parsed.promise,
    retry: { maxAttempts: 1 },
    leaseMs,
  })
  const { process } = rig.worker
  await rig.addWorker()
  await rig.time.advance(5_000, 4)
  process.isFrozen = true
  await rig.time.advance(2_000, 11)
  process.isFrozen = false
  parsed.resolve()
  await rig.wait(2)
  return rig
}

for (const kind of ['job', 'step'] as const) {
  test(`a ${kind} that blocks the event loop completes within a longer lease`, async () => {
    await using rig = await block(kind, 30_000)
    await rig.assertState({ status: 'completed', starts: 1, history: [] })
  })

  test(`a ${kind} that outlasts its lease starts once, and the reports name the option`, async () => {
    await using rig = await block(kind, 15_000)
    await rig.assertState({ status: 'parked', starts: 1 })
    for (const change of ['crashed', 'lease-lost']) {
      const report = rig.telemetry.find((each) => 'change' in each && each.change === change)
      assert.match(JSON.stringify(report), /raise the option `lease`/)
    }
  })
}

test('startWorker claims with its lease, and rejects one that it could not renew', async (t) => {
  const environment = { DATABASE_URL: await freshPostgresUrl() }
  const client = new Client(environment.DATABASE_URL)
  await client.connect()
  t.after(() => client.end())
  const seen = Promise.withResolvers<unknown>()
  const parse = job({
    name: 'parse',
    run: async () =>
      seen.resolve(
        (await client.query(`select wake_at > now() + '9 minutes' as is_long from hf.job`)).rows,
      ),
  })
  await assert.rejects(startWorker({ jobs: [parse], environment, lease: '1s' }), /`lease` is '1s'/)

  const worker = await startWorker({ jobs: [parse], environment, lease: '10m' })
  t.after(() => worker.drain())
  await worker.jobs.enqueue(parse, 1)

  assert.deepEqual(await seen.promise, [{ is_long: true }])
})
