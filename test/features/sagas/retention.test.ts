/**
 * Tests how long the audit entries of sagas are kept, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { saga } from '../../../packages/holdfast/src/model/index.ts'
import { setSagaPaused } from '../../../packages/holdfast/src/features/sagas/index.ts'
import { purgeExpired } from '../../../packages/holdfast/src/features/sagas/retention.ts'
import { BATCH_ROWS } from '../../../packages/holdfast/src/features/sagas/store.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, SagaRig, trips } from './rig.ts'

const trip = saga(trips, database, { ...defaults, steps: (steps) => steps.sleep('rest', '1h') })

/** Adds an audit entry for one saga, or without an ID for all. */
async function setPaused(rig: SagaRig, id: string | undefined, isPaused: boolean): Promise<void> {
  await setSagaPaused(rig.trips, { name: 'trip', id }, { isPaused }, { actor: 'ann' })
}

async function deleteAllSagas(rig: SagaRig): Promise<void> {
  await rig.trips.query(`update hf.saga set status = 'completed', expires_at = now()`)
  await purgeExpired(rig.trips)
}

/** Makes all entries older, purges, and returns those that are left. */
async function entriesAfter(rig: SagaRig, days: number): Promise<string[]> {
  await rig.trips.query(`update hf.audit set at = at - $1::int * interval '1 day'`, [days])
  await purgeExpired(rig.trips)
  const { rows } = await rig.trips.query<{ entry: string }>(
    `select concat_ws(' ', item, action) as entry from hf.audit order by at`,
  )
  return rows.map(({ entry }) => entry)
}

describe('the audit entries of sagas', { concurrency: 4 }, () => {
  test('E1: are kept until 90 days after their saga was deleted', async () => {
    await using rig = await SagaRig.openWithoutWorker(postgres)
    await rig.insert(trip, { id: 't1' }, { id: 'untouched' })
    await setPaused(rig, 't1', true)
    assert.deepEqual(await entriesAfter(rig, 400), ['t1 pause'])

    await deleteAllSagas(rig)

    assert.deepEqual(await entriesAfter(rig, 89), ['t1 pause', 't1 deleted'])
    assert.deepEqual(await entriesAfter(rig, 2), [])
  })

  test('E1: of sagas with the same ID expire separately', async () => {
    await using rig = await SagaRig.openWithoutWorker(postgres)
    await rig.insert(trip, { id: 't1' })
    await setPaused(rig, 't1', true)
    await deleteAllSagas(rig)
    await rig.insert(trip, { id: 't1' })
    await deleteAllSagas(rig)
    await rig.insert(trip, { id: 't1' })
    await setPaused(rig, 't1', true)

    assert.deepEqual(await entriesAfter(rig, 0), ['t1 pause', 't1 deleted', 't1 pause'])
    assert.deepEqual(await entriesAfter(rig, 91), ['t1 pause'])
  })

  test('E2: for all sagas with a name are kept until 90 days after the next one', async () => {
    await using rig = await SagaRig.openWithoutWorker(postgres)
    await setPaused(rig, undefined, true)
    assert.deepEqual(await entriesAfter(rig, 400), ['pause'])

    await setPaused(rig, undefined, false)

    assert.deepEqual(await entriesAfter(rig, 89), ['pause', 'resume'])
    assert.deepEqual(await entriesAfter(rig, 2), ['resume'])
  })

  test('are deleted in batches', async () => {
    await using rig = await SagaRig.openWithoutWorker(postgres)
    await rig.trips.query(
      `insert into hf.audit (at, kind, name, item, action, actor, reason, is_kept)
       select now() - days * interval '1 day', 'saga', 'trip', id, action, '', '', true
       from generate_series(0, $1::int) as id, (values (92, 'pause'), (91, 'deleted')) as entry(days, action)`,
      [BATCH_ROWS],
    )

    assert.equal(await purgeExpired(rig.trips), BATCH_ROWS)
    assert.equal(await purgeExpired(rig.trips), 1)
    assert.deepEqual(await entriesAfter(rig, 0), [])
  })
})
