/**
 * The last of thirty jobs of thirty types started thirty round trips after the first.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { range } from '../../../conformance/work-queue/rig.ts'
import { hang, startCountedWorker } from '../counted-worker.ts'

for (const limits of [{}, { concurrency: { max: 5 } }, { rate: { max: 5, per: '1s' } }] as const)
  test(`30 jobs of 30 types with the limits ${JSON.stringify(limits)} start within 8 round trips`, async () => {
    const startedAfter: number[] = []
    const run = (): Promise<void> => (startedAfter.push(rig.time.roundTrips), hang())
    const types = range(30).map((n) => job({ name: `job${n}`, ...limits, run }))
    await using rig = await startCountedWorker(types)
    for (const each of types) await rig.jobs.enqueue(each, '')

    const before = rig.time.roundTrips
    await rig.time.notify()

    assert.equal(startedAfter.length, 30)
    assert.ok(Math.max(...startedAfter) - before <= 8, `${Math.max(...startedAfter) - before}`)
  })

test('a type whose claim fails does not stop the others', async () => {
  const types = ['broken', 'mail'].map((name) => job({ name, run: hang }))
  await using rig = await startCountedWorker(types)
  await rig.db.query(`alter table hf.job add check (name <> 'broken' or status <> 'running')`)
  for (const each of types) await rig.jobs.enqueue(each, '')

  await rig.time.advance(1_000, 2)

  assert.equal(await rig.selectNumber(`select count(*) from hf.job where status = 'running'`), 1)
})
