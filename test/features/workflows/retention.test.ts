/**
 * Tests how long the audit entries of workflows are kept, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import { setWorkflowPaused } from '../../../packages/holdfast/src/features/workflows/index.ts'
import { purgeExpired } from '../../../packages/holdfast/src/features/workflows/retention.ts'
import { BATCH_ROWS } from '../../../packages/holdfast/src/features/workflows/store.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from './rig.ts'

const trip = workflow(trips, database, { ...defaults, steps: (steps) => steps.sleep('rest', '1h') })

/** Adds an audit entry for one workflow, or without an ID for all. */
async function setPaused(
  rig: WorkflowRig,
  id: string | undefined,
  isPaused: boolean,
): Promise<void> {
  await setWorkflowPaused(rig.trips, { name: 'trip', id }, { isPaused }, { actor: 'ann' })
}

async function deleteAllWorkflows(rig: WorkflowRig): Promise<void> {
  await rig.trips.query(`update hf.workflow set status = 'completed', expires_at = now()`)
  await purgeExpired(rig.trips)
}

/** Makes all entries older, purges, and returns those that are left. */
async function entriesAfter(rig: WorkflowRig, days: number): Promise<string[]> {
  await rig.trips.query(`update hf.audit set at = at - $1::int * interval '1 day'`, [days])
  await purgeExpired(rig.trips)
  const { rows } = await rig.trips.query<{ entry: string }>(
    `select concat_ws(' ', item, action) as entry from hf.audit order by at`,
  )
  return rows.map(({ entry }) => entry)
}

describe('the audit entries of workflows', { concurrency: 4 }, () => {
  test('E1: are kept until 90 days after their workflow was deleted', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(trip, { id: 't1' }, { id: 'untouched' })
    await setPaused(rig, 't1', true)
    assert.deepEqual(await entriesAfter(rig, 400), ['t1 pause'])

    await deleteAllWorkflows(rig)

    assert.deepEqual(await entriesAfter(rig, 89), ['t1 pause', 't1 deleted'])
    assert.deepEqual(await entriesAfter(rig, 2), [])
  })

  test('E1: of workflows with the same ID expire separately', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(trip, { id: 't1' })
    await setPaused(rig, 't1', true)
    await deleteAllWorkflows(rig)
    await rig.insert(trip, { id: 't1' })
    await deleteAllWorkflows(rig)
    await rig.insert(trip, { id: 't1' })
    await setPaused(rig, 't1', true)

    assert.deepEqual(await entriesAfter(rig, 0), ['t1 pause', 't1 deleted', 't1 pause'])
    assert.deepEqual(await entriesAfter(rig, 91), ['t1 pause'])
  })

  test('E2: for all workflows with a name are kept until 90 days after the next one', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await setPaused(rig, undefined, true)
    assert.deepEqual(await entriesAfter(rig, 400), ['pause'])

    await setPaused(rig, undefined, false)

    assert.deepEqual(await entriesAfter(rig, 89), ['pause', 'resume'])
    assert.deepEqual(await entriesAfter(rig, 2), ['resume'])
  })

  test('are deleted in batches', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.trips.query(
      `insert into hf.audit (at, kind, name, item, action, actor, reason, is_kept)
       select now() - days * interval '1 day', 'workflow', 'trip', id, action, '', '', true
       from generate_series(0, $1::int) as id, (values (92, 'pause'), (91, 'deleted')) as entry(days, action)`,
      [BATCH_ROWS],
    )

    assert.equal(await purgeExpired(rig.trips), BATCH_ROWS)
    assert.equal(await purgeExpired(rig.trips), 1)
    assert.deepEqual(await entriesAfter(rig, 0), [])
  })
})
