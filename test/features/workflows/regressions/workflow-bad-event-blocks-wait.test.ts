/**
 * An event that `save` could not store blocked its wait.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { HOUR_MS, PlannedWorkflow } from '../planner-rig.ts'
import { database, defaults, hotel, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps.waitFor('w', hotel.approved, {
      id: (e) => e.tripId,
      timeout: '1h',
      save: ({ event }) => ({ n: Number(event.by) }),
    }),
})

test('a later event ends the wait', async () => {
  const run = new PlannedWorkflow(declared)
  run.signal('approved', 'bad')
  await run.claim()
  run.signal('approved', '7')
  await run.claim()

  assert.deepEqual([run.plan.isFinished, run.progress.state], [true, { id: 't1', n: 7 }])
})

test('the wait still times out', async () => {
  const run = new PlannedWorkflow(declared)
  run.signal('approved', 'bad')
  await run.claim()
  await run.claim(HOUR_MS)

  assert.deepEqual([run.plan.isFinished, run.progress.failure?.reason], [true, 'timeout'])
})
