/**
 * A rolling deploy left runs with and without a new step, and not even a release with `since` fitted both kinds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openDeploys, withSteps } from '../deploy-rig.ts'

test('a `since` that is added afterward continues the runs of both releases', async (t) => {
  const rig = await openDeploys(t)
  await rig.begin(withSteps('pay w'))
  await rig.begin(withSteps('screen pay w'), 'new')
  await rig.begin(withSteps('pay w'), 'old')

  assert.deepEqual(await rig.finish(withSteps('+screen pay w'), 'new', 'old'), [
    'completed',
    'completed',
  ])
})
