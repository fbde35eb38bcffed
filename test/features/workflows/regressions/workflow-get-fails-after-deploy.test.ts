/**
 * `get` threw for a finished workflow whose state no longer fit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { z } from 'zod'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('l', () => {}),
})

test('the status stays readable', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1')
  const found = await rig.until({ ...declared, state: z.object({ currency: z.string() }) }, 't1')

  assert.equal(found.status, 'completed')
  assert.throws(() => found.state, { code: 'HF_WORKFLOW_INVALID' })
})
