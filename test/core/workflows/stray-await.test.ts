/**
 * Tests a function that does I/O outside its steps, which each replay repeats.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { openVirtualWorker, task } from './virtual-worker.ts'

test('I/O outside a step is rarely repeated, and a deploy resumes the run at once', async () => {
  await using rig = await openVirtualWorker()
  let mails = 0
  const sendMail = async (): Promise<void> => {
    await rig.time.sleep(100)
    mails += 1
  }
  const declare = (isFixed: boolean) =>
    workflow({
      ...task,
      async run(w) {
        await w.step('token', () => 'secret')
        await (isFixed ? w.step('mail', sendMail) : sendMail())
      },
    })
  const readAfter = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 1) await rig.time.advance(1_000)
    return rig.workflows.get(declare(false), 'a')
  }
  const host = await rig.start(declare(false))
  await rig.workflows.start(declare(false), 'a')
  await rig.time.notify()
  assert.match(String((await readAfter(60))?.error), /awaits something that is not a step/)
  assert.equal(mails, 2)

  void host.drain()
  await readAfter(10)
  await rig.start(declare(true))
  assert.equal((await readAfter(5))?.status, 'completed')
})
