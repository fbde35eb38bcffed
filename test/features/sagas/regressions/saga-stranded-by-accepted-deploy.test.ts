/**
 * An old instance began a step that the accepted release had renamed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, SagaRig, trips } from '../rig.ts'

const declared = saga(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('old', () => ({ note: 'old' })),
})

test('the old release hands the saga over', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  await rig.addInstance([
    saga(trips, database, {
      ...defaults,
      steps: (steps) => steps.local('new', () => ({ note: 'new' })),
    }),
  ])
  await rig.start(declared, { id: 't1' })

  assert.equal((await rig.until(declared, 't1')).state.note, 'new')
})
