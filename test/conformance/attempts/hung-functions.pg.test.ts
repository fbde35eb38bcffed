/**
 * What an operator sees of a function that does not stop.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hang, openRigs } from './rig.ts'

const startRig = await openRigs()

for (const kind of ['job', 'step'] as const)
  for (const cause of ['timeout', 'shutdown'])
    test(`a ${kind} counts as stuck ten minutes after a ${cause} that it ignores`, async () => {
      await using rig = await startRig(kind, { run: hang, leaseMs: 300_000 })
      if (cause === 'shutdown') await rig.time.advanceThrough(rig.worker.host.drain())
      await rig.time.advance(10_000, 5)
      assert.equal(await rig.countStuck(), 0)
      // The database can see less than ten minutes between two reports, so the first one is dated back.
      const isDatedBack = `select from hf.job where setback_at - retrying_since >= interval '30 seconds'`
      if (cause === 'timeout') assert.equal((await rig.db.query(isDatedBack)).rowCount, 1)

      await rig.time.advance(60_000, 11)
      await rig.assertState({ status: 'running', starts: 1 })
      assert.equal(await rig.countStuck(), 1)
    })

test('a step that ignores its timeout is shown as running, and a retry says what helps', async () => {
  await using rig = await startRig('step', { run: hang })
  await rig.time.advance(5_000, 9)

  const step = await rig.showStep()
  assert.deepEqual([step?.status, step?.setback], ['running', undefined])
  assert.match(step?.note ?? '', /is still running/)
  await assert.rejects(rig.retry(['duplicate']), { fix: /Restart the worker.*workflows abandon/ })
  await rig.crash()
  await rig.assertState({ status: 'running', starts: 2 })
  await assert.rejects(rig.retry(['duplicate']), /has an attempt in flight/)
})
