/**
 * Tests the count of failed attempts in the snapshot of a run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { openVirtualWorker, task } from './virtual-worker.ts'

test('a snapshot counts the failed attempts of all steps, but not a requested delay', async () => {
  await using rig = await openVirtualWorker()
  const declared = workflow({
    ...task,
    retry: ['1s', '1s'],
    async run(w) {
      await w.step('delayed', ({ attempt, retryAfter }) => (attempt > 1 ? 0 : retryAfter('1s')))
      await w.sleep('first', '15s')
      await w.step('flaky', ({ attempt }) => {
        if (attempt < 3) throw new Error('The vendor is down.')
      })
      await w.sleep('second', '20s')
      await w.transaction('declined', ({ fail }) => fail('declined'))
    },
  })
  await rig.start(declared)
  await rig.workflows.start(declared, 'a')
  await rig.time.notify()
  const readAfter = async (seconds: number) => {
    await rig.time.advance(5_000, seconds / 5)
    return (await rig.workflows.get(declared, 'a')) ?? assert.fail('The run is missing.')
  }

  const delayed = await readAfter(10)
  assert.deepEqual(
    [delayed.steps, delayed.failures, delayed.lastFailedAt],
    [['first'], 0, undefined],
  )
  const recovered = await readAfter(25)
  assert.deepEqual([recovered.steps, recovered.failures], [['second'], 2])
  const failed = await readAfter(25)
  assert.deepEqual([failed.status, failed.failures], ['failed', 3])
  assert.ok(Number(failed.lastFailedAt) > Number(recovered.lastFailedAt))

  await rig.workflows.erase(declared, 'a')
  const { isErased, failures, lastFailedAt } = await readAfter(0)
  assert.deepEqual([isErased, failures, lastFailedAt], [true, 3, failed.lastFailedAt])
})
