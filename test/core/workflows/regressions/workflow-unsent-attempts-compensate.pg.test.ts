/**
 * Calls that Holdfast rejected counted as attempts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { HoldfastError } from '../../../../src/core/base/errors/error.ts'
import { postgres } from '../../../support/databases.ts'
import { PlannedRun } from '../planner-rig.ts'
import { database, defaults, rooms, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  retry: { maxAttempts: 1, maxDelay: '10ms' },
  run: (w) => w.call('p', rooms.confirm, { item: 'a' }, { pivot: true }),
})

test('a rejected call is not an attempt', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  const full = new HoldfastError('HF_BULKHEAD_FULL', { detail: 'full' })
  let calls = 0
  rig.intercept = (_, send) => ((calls += 1) < 4 ? Promise.reject(full) : send())
  await rig.start(declared, { id: 't1' })

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
})

test('a call that a crash interrupted is not an attempt', async () => {
  const run = new PlannedRun(declared)
  for (let claims = 0; claims < 3; claims += 1) assert.deepEqual(await run.claim(), ['p'])

  assert.equal(run.journal.get('p')?.step.setback, undefined)
})
