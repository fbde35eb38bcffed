/** A run in which nothing was undone ended as `compensated`, and no command could continue it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { quick, startRepairs, Vendor } from '../repair-rig.ts'

test('a run whose step has used up its retries is failed, and `retry` continues it from that step', async () => {
  const vendor = new Vendor(/account/)
  const provision = workflow({
    ...quick,
    name: 'provision',
    async run(w) {
      await w.step('charge', () => vendor.effects.push('charge'))
      await w.step('create-account', vendor.apply('account'))
    },
  })
  await using app = await startRepairs([provision])
  await app.worker.workflows.start(provision, 'o1')
  await app.until(provision, 'o1', 'failed')
  vendor.down = undefined

  assert.match(
    await app.cli('workflows retry provision o1'),
    /create-account runs again with the same/,
  )

  await app.until(provision, 'o1', 'completed')
  assert.deepEqual(vendor.effects, ['charge', 'account'])
})
