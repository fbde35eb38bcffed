/**
 * Every new run recorded a `since`, so a release without that condition was always refused.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openDeploys, withSteps } from '../deploy-rig.ts'

test('a `since` can be removed while runs for which it is true are waiting', async (t) => {
  const rig = await openDeploys(t)
  await rig.begin(withSteps('+audit w'), 'new')

  assert.deepEqual(await rig.finish(withSteps('audit w'), 'new'), ['completed'])
})
