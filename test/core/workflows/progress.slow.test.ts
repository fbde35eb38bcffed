/**
 * Tests what a run reports with `progress`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { formatDetails } from '../../../src/cli/workflows/format-workflow.ts'
import { showRun } from '../../../src/core/operate/workflows/show-runs.ts'
import { openVirtualWorker, task } from './virtual-worker.ts'

test('readers see the latest report of the function or a step, also after a replay', async () => {
  await using rig = await openVirtualWorker()
  const declared = workflow({
    ...task,
    events: { go: z.object({}) },
    async run(w) {
      w.progress({ done: 0 })
      await w.step('first', async ({ progress, attempt, retryAfter }) => {
        if (attempt > 1) return rig.time.sleep(2_000)
        await rig.time.sleep(2_000)
        progress({ done: 1 })
        await rig.time.sleep(2_000)
        w.progress({ done: 2 })
        return retryAfter('1500ms')
      })
      w.progress({ done: 3 })
      await w.step('second', async ({ progress }) => {
        await rig.time.sleep(2_000)
        progress({ done: 4 })
      })
      w.progress({ done: 5 })
      await w.step('third', () => rig.time.sleep(4_000))
      await w.transaction('fourth', ({ progress }) =>
        progress({ done: 6, total: 6, message: 'Sent' }),
      )
      await w.wait('go', 'go', { timeout: '1h' })
    },
  })
  await rig.start(declared)
  await rig.workflows.start(declared, 'a')
  await rig.time.notify()
  const seen: unknown[] = []
  for (let second = 0; second < 16; second += 1) {
    const done = (await rig.workflows.get(declared, 'a'))?.progress?.done
    if (done !== seen.at(-1)) seen.push(done)
    await rig.time.advance(1_000)
  }
  assert.deepEqual(seen, [0, 1, 2, 3, 5, 6])

  await rig.workflows.send(declared, 'a', 'go', {})
  await rig.time.notify()
  const [run] = (await rig.workflows.list(declared)).items
  assert.deepEqual(
    [run?.status, run?.progress],
    ['completed', { done: 6, total: 6, message: 'Sent' }],
  )
  const details = await showRun(rig.db, { name: 'task', id: 'a' })
  assert.match(
    formatDetails({
      waitsFor: [],
      canDismiss: false,
      isDismissed: false,
      service: 'studio',
      ...details,
    }),
    /completed {2}6\/6 {2}Sent/,
  )
})

test('a report that follows a transaction is discarded if that cannot commit', async () => {
  await using rig = await openVirtualWorker()
  const declared = workflow({
    ...task,
    async run(w) {
      w.progress({ done: 0 })
      await w.step('check', () => {})
      await w.transaction('pay', ({ tx }) => tx.defer('insert into log (n) values (null)'))
      w.progress({ done: 1 })
    },
  })
  await rig.start(declared)
  await rig.workflows.start(declared, 'a')
  await rig.time.notify()

  assert.deepEqual((await rig.workflows.get(declared, 'a'))?.progress, { done: 0 })
})

test("a progress has the limits of a job's", async () => {
  const declared = workflow({
    ...task,
    async run(w) {
      for (const invalid of [{ done: NaN }, { done: 1, message: 'x'.repeat(501) }])
        assert.throws(() => w.progress(invalid), { code: 'HF_WORKFLOW_INVALID' })
      await w.step('work', () => w.progress({ done: 1 }))
      w.progress({ done: 2, message: 'a\0' })
    },
  })
  await using app = await startTestSystem({ workflows: [declared] })
  await app.workflows.start(declared, 'a')
  await app.settle()

  assert.equal((await app.workflows.get(declared, 'a'))?.progress?.done, 2)
})
