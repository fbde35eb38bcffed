/**
 * An ID could not start again until the next purge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, eventually, SagaRig, trips } from '../rig.ts'

const declared = saga(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('l', () => {}),
})

test('an ID starts again when its retention ends', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1')
  await rig.trips.query('update hf.saga set expires_at = now()')
  await rig.start(declared, { id: 't1' })

  assert.ok(await eventually(() => rig.count('completed') === 2))
})
