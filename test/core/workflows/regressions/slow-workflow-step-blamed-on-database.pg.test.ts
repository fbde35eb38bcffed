/**
 * The time limit of a transaction was reported as a database timeout.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  retry: { maxAttempts: 1 },
  run: (w) => w.transaction('slow', () => new Promise<void>(() => {}), { timeout: '50ms' }),
})

test('the error names the limit', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })

  assert.match((await rig.until(declared, 't1')).failure?.message ?? '', /`timeout` of 50 ms/)
})
