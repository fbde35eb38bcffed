/**
 * A notification named no type, so each job made the worker read the turns of all types.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { range } from '../../../conformance/work-queue/rig.ts'
import { startCountedWorker } from '../counted-worker.ts'

async function countScans(unused: number): Promise<number> {
  let done = 0
  const mail = job({ name: 'mail', run: () => void (done += 1) })
  const others = range(unused).map((n) => job({ name: `job${n}`, run() {} }))
  await using rig = await startCountedWorker([mail, ...others])
  return await rig.count('idx_scan', async () => {
    for (const n of range(10)) {
      await rig.jobs.enqueue(mail, n)
      await rig.time.notify('mail')
      await rig.time.advance(50)
    }
    assert.equal(done, 10)
  })
}

test('99 unused types add no index scans to a job', async () => {
  assert.equal(await countScans(99), await countScans(0))
})
