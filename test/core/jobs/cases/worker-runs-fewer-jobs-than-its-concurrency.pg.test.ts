/** A worker kept a quarter of its `concurrency` for names that had no work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { eventually } from '../../../support/eventually.ts'
import { openStoredWork } from '../../../console/stored-work.ts'
import { entries } from '../rig.ts'

test('one name gets all slots while another name is idle', async (t) => {
  const concurrency = 5
  const { start, held } = await openStoredWork(t)
  const busy = job({ name: 'import', run: () => held })
  const idle = job({ name: 'cleanup', run() {} })
  const { jobs } = await start({ jobs: [busy, idle], concurrency, lease: '5m' })

  await jobs.enqueueMany(busy, entries(2 * concurrency))

  await eventually(async () =>
    assert.equal((await jobs.count(busy, { status: 'running' })).count, concurrency),
  )
})
