/**
 * The last step committed after the timeout, and the workflow was compensated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { PlannedWorkflow } from '../planner-rig.ts'
import { database, defaults, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('last', () => {}),
})

test('the last step completes a workflow whose timeout has passed', async () => {
  const run = new PlannedWorkflow(declared)
  await run.claim()
  run.nowMs = declared.timeoutMs
  await run.completeWith('ok')

  assert.deepEqual([run.plan.isFinished, run.progress.failure], [true, undefined])
})
