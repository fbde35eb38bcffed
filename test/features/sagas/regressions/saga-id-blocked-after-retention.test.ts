/**
 * An ID could not start again until the next purge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getSaga } from '../../../../packages/holdfast/src/features/sagas/index.ts'
import { saga } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, hotel, SagaRig, trips } from '../rig.ts'

const declared = saga(trips, database, {
  ...defaults,
  steps: (steps) => steps.waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' }),
})

/** Completes the saga `t1`, and ends its retention before any purge. */
async function expire(rig: SagaRig): Promise<void> {
  await rig.start(declared, { id: 't1', note: 'first' })
  await rig.deliver('approved', 't1')
  await rig.until(declared, 't1')
  await rig.trips.query('update hf.saga set expires_at = now()')
}

test('an ID is unknown and starts again when its retention ends', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  await expire(rig)
  const found = [await getSaga(rig.trips, declared, 't1'), await rig.cancel(declared, 't1')]

  await rig.insert(declared, { id: 't1', note: 'second' })

  assert.deepEqual(found, [undefined, 'not-found'])
  assert.equal((await getSaga(rig.trips, declared, 't1'))?.state.note, 'second')
})

test('an event after the retention is kept for the next saga with that ID', async () => {
  await using rig = await SagaRig.open(postgres, declared)
  await expire(rig)

  await rig.deliver('approved', 't1')
  await rig.start(declared, { id: 't1', note: 'second' })

  assert.equal((await rig.until(declared, 't1')).state.note, 'second')
})
