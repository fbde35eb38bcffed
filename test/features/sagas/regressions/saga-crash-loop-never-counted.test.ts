/**
 * A saga that killed its process was never reported.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, SagaRig, trips } from '../rig.ts'

const declared = saga(trips, database, { ...defaults, steps: (steps) => steps.sleep('s', '1h') })

test('a saga is parked after its sixth crash, and can be canceled', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.untilWaiting('t1', 's')
  await rig.trips.query(`update hf.saga set crashes = 5, owner = 'dead/1', wake_at = now()`)
  const { stuckReason } = await rig.until(declared, 't1', (found) => !!found.stuckReason)
  assert.match(stuckReason ?? '', /6 times .* needs an operator/)
  await rig.cancel(declared, 't1')

  assert.equal((await rig.until(declared, 't1')).status, 'compensated')
})
