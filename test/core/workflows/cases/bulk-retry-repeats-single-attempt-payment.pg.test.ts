/**
 * A bank without idempotency keys paid, but answered 504. A retry of all work with that error paid again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { quick, startRepairs } from '../repair-rig.ts'

test('no retry repeats a job, a step or a child job that has thrown in its only attempt', async () => {
  const transfers: string[] = []
  function transfer(name: string): never {
    transfers.push(name)
    throw new Error('504 Gateway Timeout')
  }
  const retry = { maxAttempts: 1 }
  const pay = job<string>({ name: 'pay', retry, run: ({ input }) => transfer(input) })
  const step = workflow({
    ...quick,
    name: 'step',
    run: (w) => w.step('pay', () => transfer('step'), { retry }),
  })
  const parent = workflow({ ...quick, name: 'parent', run: (w) => w.child('pay', pay, 'child') })
  await using app = await startRepairs([step, parent], [pay])
  const { jobs, workflows } = app.worker
  const { id } = await jobs.enqueue(pay, 'job')
  for (const each of [step, parent]) await workflows.start(each, 'p1')
  await app.worker.settle()

  const reports = [
    await jobs.retry('*', { error: '504' }),
    await jobs.retry('*', { errorCode: 'HF_OUTCOME_UNKNOWN' }),
    await jobs.retry(pay, id),
    await workflows.retry('*', { error: '504' }),
    await workflows.retry(step, 'p1'),
  ]
  for (const { changed, reasons } of reports) {
    assert.equal(changed, 0)
    assert.match(reasons[0]?.reason ?? '', /may have taken effect.*--allow duplicate/)
  }

  await app.cli(
    'jobs retry pay --all --error=504 --assume=succeeded --result=null --reason=paid --yes',
  )
  await app.cli('workflows retry step p1 --assume=succeeded --result=null --reason=paid')
  for (const each of [step, parent]) await app.until(each, 'p1', 'completed')
  assert.equal((await jobs.get(pay, id))?.status, 'completed')
  assert.deepEqual(transfers.toSorted(), ['child', 'job', 'step'])
})
