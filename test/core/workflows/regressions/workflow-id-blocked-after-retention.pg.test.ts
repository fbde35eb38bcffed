/**
 * An ID could not start again until the next purge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../../support/databases.ts'
import { database, decisions, defaults, WorkflowRig, trips } from '../rig.ts'
import { holdfast } from '../../../support/holdfast.ts'

const declared = workflow(trips, database, {
  ...defaults,
  events: decisions,
  run: (w, { note }) => w.wait('w', 'approved', { timeout: '1h' }).then(() => note),
})

/** Completes the run `t1`, and ends its retention before any purge. */
async function expire(rig: WorkflowRig): Promise<void> {
  await rig.start(declared, { id: 't1', note: 'first' })
  await rig.deliver('approved', 't1')
  await rig.until(declared, 't1')
  await rig.trips.query('update hf.job set expires_at = now()')
}

test('an ID is unknown and starts again when its retention ends', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await expire(rig)
  const found = [
    await holdfast.in(rig.trips).workflows.get(declared, 't1'),
    await rig.cancel(declared, 't1'),
  ]

  await rig.insert(declared, { id: 't1', note: 'second' })

  assert.deepEqual(found, [undefined, 'not-found'])
  await rig.deliver('approved', 't1')
  assert.equal((await rig.until(declared, 't1')).result, 'second')
})

test('an event after the retention is kept for the next run with that ID', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await expire(rig)

  await rig.deliver('approved', 't1')
  await rig.start(declared, { id: 't1', note: 'second' })

  assert.equal((await rig.until(declared, 't1')).result, 'second')
})
