/**
 * An old instance began a step that the accepted release had renamed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from '../rig.ts'

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) => steps.local('old', () => ({ note: 'old' })),
})

test('the old release hands the workflow over', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.addInstance([
    workflow(trips, database, {
      ...defaults,
      steps: (steps) => steps.local('new', () => ({ note: 'new' })),
    }),
  ])
  await rig.start(declared, { id: 't1' })

  assert.equal((await rig.until(declared, 't1')).state.note, 'new')
})
