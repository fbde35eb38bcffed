/** After a child job had used up its retries, `jobs retry` referred to `workflows retry`, which refused the run. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { quick, startRepairs, Vendor } from '../repair-rig.ts'

test('the command that `jobs retry` names runs a failed child job again', async () => {
  const vendor = new Vendor(/check/)
  const check = job({
    name: 'check',
    input: quick.input,
    retry: quick.retry,
    run: (context) => void vendor.apply('check')(context),
  })
  const claim = workflow({
    ...quick,
    name: 'claim',
    async run(w, id) {
      await w.step('reserve', vendor.apply('reserve'))
      await w.child('check', check, id)
    },
  })
  await using app = await startRepairs([claim], [check])
  await app.worker.workflows.start(claim, 'c1')
  await app.until(claim, 'c1', 'failed')
  vendor.down = undefined

  const [child] = (await app.worker.jobs.list(check)).items
  assert.match(await app.cli(`jobs retry check ${child?.id}`), /holdfast workflows retry/)
  assert.match(await app.cli('workflows retry claim c1'), /1 of 1 children/)

  await app.until(claim, 'c1', 'completed')
  assert.deepEqual(vendor.effects, ['reserve', 'check'])
})
