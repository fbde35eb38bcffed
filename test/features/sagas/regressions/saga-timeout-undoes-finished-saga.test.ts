/**
 * The last step committed after the timeout, and the saga was compensated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { PlannedSaga } from '../planner-rig.ts'
import { database, defaults, trips } from '../rig.ts'

const declared = saga(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('last', () => {}),
})

test('the last step completes a saga whose timeout has passed', async () => {
  const run = new PlannedSaga(declared)
  await run.claim()
  run.nowMs = declared.timeoutMs
  await run.completeWith('ok')

  assert.deepEqual([run.plan.isFinished, run.progress.failure], [true, undefined])
})
