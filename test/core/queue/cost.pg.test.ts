/**
 * Each job made the worker read the turns of a backlog that could not start.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, quota, workflow } from 'holdfast'
import { range } from '../../conformance/work-queue/rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { hang, startCountedWorker } from '../jobs/counted-worker.ts'

for (const limits of [{ rate: { max: 1, per: '1h' } }, { concurrency: { max: 1 } }] as const)
  test(`a job reads at most 120 rows beside 400 that wait for ${JSON.stringify(limits)}`, async () => {
    let done = 0
    const mail = job({ name: 'mail', run: () => void (done += 1) })
    const sync = job({ name: 'sync', ...limits, run: hang })
    await using rig = await startCountedWorker([mail, sync])
    await rig.jobs.enqueue(sync, 0)
    await rig.time.notify()
    for (const n of range(400)) await rig.jobs.enqueue(sync, n)
    await rig.time.notify()

    const rows = await rig.count('seq_tup_read + idx_tup_fetch', async () => {
      for (const n of range(10)) {
        await rig.jobs.enqueue(mail, n)
        await rig.time.notify()
        await rig.time.advance(50)
      }
    })

    assert.equal(done, 10)
    assert.ok(rows / done <= 120, `${rows / done} rows`)
  })

test('a job reads at most 120 rows beside 400 runs that wait for a quota', async () => {
  let done = 0
  const mail = job({ name: 'mail', run: () => void (done += 1) })
  const rate = quota({ name: 'provider', max: 1, per: '1h' })
  const ask = workflow({
    name: 'ask',
    id: String,
    key: String,
    run: (w) => w.step('call', () => {}, { rate }),
  })
  await using rig = await startCountedWorker([mail], { workflows: [ask] })
  for (const n of range(401)) await holdfast.in(rig.db).workflows.start(ask, n)
  await rig.time.notify()
  const waiting = 'select count(*) from hf.job where quota_id is not null'
  await rig.time.advanceUntil(async () => (await rig.selectNumber(waiting)) === 400)

  const rows = await rig.count('seq_tup_read + idx_tup_fetch', async () => {
    for (const n of range(10)) {
      await rig.jobs.enqueue(mail, n)
      await rig.time.notify()
      await rig.time.advance(50)
    }
  })

  assert.equal(done, 10)
  assert.ok(rows / done <= 120, `${rows / done} rows`)
})
