/**
 * Tests what happens to a run when its retention ends, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { purge } from '../../../src/core/queue/purge.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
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

const review = workflow(trips, database, {
  ...defaults,
  events: decisions,
  run: (w, { note }) => w.wait('w', 'approved', { timeout: '1h' }).then(() => note),
})

/** Completes the run `t1`, and ends its retention before any purge. */
async function expire(rig: WorkflowRig): Promise<void> {
  await rig.start(review, { id: 't1', note: 'first' })
  await rig.deliver('approved', 't1')
  await rig.until(review, 't1')
  await rig.trips.query('update hf.job set expires_at = now()')
}

test('an ID is unknown and starts again when its retention ends', async () => {
  await using rig = await WorkflowRig.open(postgres, review)
  await expire(rig)
  const found = [
    await holdfast.in(rig.trips).workflows.get(review, 't1'),
    await rig.cancel(review, 't1'),
  ]

  await rig.insert(review, { id: 't1', note: 'second' })

  assert.deepEqual(found, [undefined, 'not-found'])
  await rig.deliver('approved', 't1')
  assert.equal((await rig.until(review, 't1')).result, 'second')
})

test('an event after the retention is kept for the next run with that ID', async () => {
  await using rig = await WorkflowRig.open(postgres, review)
  await expire(rig)

  await rig.deliver('approved', 't1')
  await rig.start(review, { id: 't1', note: 'second' })

  assert.equal((await rig.until(review, 't1')).result, 'second')
})
