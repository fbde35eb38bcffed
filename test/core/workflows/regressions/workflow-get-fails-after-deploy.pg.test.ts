/**
 * `get` threw for a finished run whose input no longer fit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { z } from 'zod'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  run: async () => 'done',
})

test('the status and the result stay readable', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1')
  const found = await rig.until(
    { ...declared, job: { ...declared.job, input: z.object({ currency: z.string() }) } },
    't1',
  )

  assert.deepEqual([found.status, found.result], ['completed', 'done'])
})
