/**
 * A backlog of sagas took every connection, so requests timed out and /readyz failed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { eventually } from '../../../support/releases.ts'
import { database, defaults, SagaRig, trips } from '../rig.ts'

test('slow steps leave connections for requests, /readyz and other sagas', async () => {
  const gate = Promise.withResolvers<void>()
  let running = 0
  const hold = (): Promise<void> => {
    running += 1
    return gate.promise
  }
  const slow = saga(trips, database, {
    ...defaults,
    steps: (steps) => steps.local('hold', hold, { timeout: '50s' }),
  })
  const quick = saga(trips, database, {
    ...defaults,
    name: 'quick',
    steps: (steps) => steps.local('pass', () => {}),
  })
  await using rig = await SagaRig.open(postgres, slow, quick)
  try {
    await rig.insert(slow, ...Array.from({ length: 40 }, (_, n) => ({ id: `t${n}` })))
    await eventually(() => running >= 6)

    await rig.start(quick, { id: 'q' })

    assert.equal((await rig.until(quick, 'q')).status, 'completed')
    assert.equal((await rig.firstInstance.health.readiness()).ready, true)
    assert.equal(running, 6)
  } finally {
    gate.resolve()
  }
  await eventually(() => rig.count('completed') === 41)
  assert.equal(rig.count('step-failed'), 0)
})
