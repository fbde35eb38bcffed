/**
 * A timer waited for the call of another branch.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, rooms, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  run: (w) =>
    Promise.all([
      w.call('c', rooms.confirm, { item: 'a' }, { compensate: false }),
      w.sleep('s', '50ms').then(() => w.transaction('l', () => {})),
    ]),
})

test('a timer fires while a call is in flight', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  using call = rig.hold('confirm')
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1', ({ steps }) => steps.join() === 'c')
  call.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(rig.count('step-failed'), 0)
})
