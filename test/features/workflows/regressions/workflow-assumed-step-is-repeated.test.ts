/**
 * A call that an operator had recorded as succeeded was sent again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { PlannedWorkflow } from '../planner-rig.ts'
import { database, defaults, rooms, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps.call('c', rooms.charge, {
      input: () => ({ item: 'a' }),
      compensate: { call: rooms.refund, input: () => ({ item: 'a' }) },
    }),
})

test('its compensation asks for an operator', async () => {
  const run = new PlannedWorkflow(declared)
  run.progress.steps.push({
    path: 'c',
    name: 'c',
    status: 'done',
    startedAtMs: 0,
    mayHaveEffect: true,
    assumedOutcome: 'succeeded',
  })
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.claim(), [])
  assert.match(run.stuckReason, /needs an operator/)
})
