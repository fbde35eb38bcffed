/**
 * Tests what happens to a run when its retention ends, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { purge } from '../../../src/core/queue/purge.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { database, decisions, defaults, rooms, trips, WorkflowRig } from './rig.ts'

const trip = workflow(trips, database, {
  ...defaults,
  retention: '1ms',
  events: decisions,
  async run(w, { id }) {
    await w.wait('w', 'approved', { timeout: '1h' })
    await w.step('archived', () => 'x'.repeat(9_000))
    await w.call('confirm', rooms.confirm, { item: id }, { pivot: true })
  },
})

const STORED = `select run_id as name from hf.job
  union all select name from hf.workflow_step union all select type from hf.workflow_event`

test('a run is deleted with its journal and events, and its ID starts again with new keys', async () => {
  await using rig = await WorkflowRig.open(postgres, trip)
  await rig.start(trip, { id: 'waiting' })
  await rig.deliver('approved', 'unmatched')
  for (let round = 0; round < 2; round += 1) {
    await rig.start(trip, { id: 't1' })
    for (const type of ['rejected', 'approved'] as const) await rig.deliver(type, 't1')
    await rig.time.advanceUntil(async () => {
      await purge(rig.trips, JOB_TABLE, -Infinity)
      const { rows } = await rig.trips.query<{ name: string }>(STORED)
      return rows.map(({ name }) => name).join() === 'waiting'
    })
  }

  assert.deepEqual(await rig.lines('hotel'), ['confirm t1', 'confirm t1'])
})
