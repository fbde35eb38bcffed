/**
 * Lists the round trips and statements that runs cost, so that an added one fails a test. A round
 * trip without `begin` that is outside a transaction commits by itself.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { sqlTag } from '../../../src/core/db/statement-tags.ts'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { recordRoundTrips, summarizeRoundTrip } from '../../support/round-trips.ts'
import { database, defaults, log, rooms, undoable, WorkflowRig, trips } from './rig.ts'

const START = ['begin, insert hf.job', 'commit']

/** The two selects set and restore the lock timeout of the save. */
const SAVE_WITH_STEP = 'select, update hf.job, select, commit'

/** The number of polls and claims depends on the time that has passed. `test/core/cost` counts the claims. */
const isPeriodic = (text: string): boolean =>
  text.includes(sqlTag('job-poll')) || !/\bhf\.(job|workflow_\w+)\b|\blog\b|^commit/.test(text)

async function listRoundTrips(trip: Workflow<{ id: string }>): Promise<string[]> {
  await using rig = await WorkflowRig.open(postgres)
  await rig.stop()
  const recorded = recordRoundTrips(connectPostgres({ url: rig.url ?? '', poolSize: 4 }))
  const instance = await rig.addInstance([trip], { pool: recorded.pool })
  recorded.take()
  await rig.start(trip, { id: 't1' }, instance)
  await rig.time.advanceUntil(() => rig.count('completed') === 1)
  const sent = recorded.take()
  await rig.stop(instance)
  await recorded.pool.close()
  return sent.filter((texts) => !texts.every(isPeriodic)).map(summarizeRoundTrip)
}

test('a transaction costs one commit and two round trips, or one if it defers its write', async () => {
  const trip = workflow(trips, database, {
    ...defaults,
    async run(w) {
      await w.transaction('a', ({ tx }) => log(tx, 'a'))
      await w.transaction('b', ({ tx }) => tx.defer(`insert into log (line) values ('b')`))
      await w.transaction('c', ({ tx }) => log(tx, 'c'))
    },
  })

  assert.deepEqual(await listRoundTrips(trip), [
    ...START,
    'begin, insert log',
    SAVE_WITH_STEP,
    `begin, insert log, ${SAVE_WITH_STEP}`,
    'begin, insert log',
    SAVE_WITH_STEP,
  ])
})

test('a call costs one save, which also records the outcome of the call before it', async () => {
  const trip = workflow(trips, database, {
    ...defaults,
    async run(w) {
      for (const item of ['a', 'b']) await w.call(item, rooms.reserve, { item }, undoable)
    },
  })
  const save = 'select, update hf.job'

  assert.deepEqual(await listRoundTrips(trip), [...START, save, save, save])
})
