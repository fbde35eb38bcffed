/**
 * Each event rolled back the local step that was running.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, Gate, hotel, SagaRig, trips } from '../rig.ts'

const gate = new Gate()

const declared = saga(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps
      .local('l', () => gate.pass(), { timeout: '60s' })
      .waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' }),
})

test('an event during a local step does not repeat it', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  using _ = gate
  await rig.start(declared, { id: 't1' })
  await gate.reached
  await rig.deliver('approved', 't1')
  gate.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(rig.count('step-started'), 1)
})
