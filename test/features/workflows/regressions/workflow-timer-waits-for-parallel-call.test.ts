/**
 * A timer waited for the call of another branch.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, rooms, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps
      .localPivot('p', () => {})
      .parallel('both', [
        (b) => b.call('c', rooms.confirm, { input: () => ({ item: 'a' }) }),
        (b) => b.sleep('s', '50ms').local('l', () => ({ n: 1 })),
      ]),
})

test('a timer fires while a call is in flight', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  using call = rig.hold('confirm')
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1', ({ state }) => state.n === 1)
  call.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(rig.count('step-failed'), 0)
})
