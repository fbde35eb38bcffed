/**
 * Lists the round trips and statements that workflows cost, so that an added one fails a test. A round
 * trip without `begin` that is outside a transaction commits by itself.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../packages/holdfast/src/adapters/index.ts'
import { sqlTag } from '../../../packages/holdfast/src/db/index.ts'
import { type Workflow, workflow } from '../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../support/databases.ts'
import { recordRoundTrips, summarizeRoundTrip } from '../../support/round-trips.ts'
import { database, defaults, eventually, log, rooms, WorkflowRig, trips } from './rig.ts'

const START = ['begin, insert hf.workflow', 'commit']

/** A poll for ready workflows precedes it. All workflows that are ready share both. */
const CLAIM = 'select, update hf.workflow'

const SAVE_WITH_STEP = 'insert hf.workflow, commit'

/** The number of these depends on the time that has passed. */
const isPeriodic = (text: string): boolean =>
  text.includes(sqlTag('workflow-poll')) || !/\bhf\.workflow\b|\blog\b|^commit/.test(text)

async function listRoundTrips(trip: Workflow<{ id: string }>): Promise<string[]> {
  await using rig = await WorkflowRig.openWithoutWorker(postgres)
  await rig.firstInstance.drain()
  const recorded = recordRoundTrips(connectPostgres({ url: rig.url ?? '', poolSize: 4 }))
  const instance = await rig.addInstance([trip], { pool: recorded.pool })
  recorded.take()
  await rig.start(trip, { id: 't1' }, instance)
  await eventually(() => rig.count('completed') === 1)
  const sent = recorded.take()
  await instance.drain()
  await recorded.pool.close()
  return sent.filter((texts) => !texts.every(isPeriodic)).map(summarizeRoundTrip)
}

test('a local step costs one commit and two round trips, or one if it defers its write', async () => {
  const trip = workflow(trips, database, {
    ...defaults,
    steps: (steps) =>
      steps
        .local('a', ({ tx }) => log(tx, 'a'))
        .local('b', ({ tx }) => tx.defer(`insert into log (line) values ('b')`))
        .local('c', ({ tx }) => log(tx, 'c')),
  })

  assert.deepEqual(await listRoundTrips(trip), [
    ...START,
    CLAIM,
    'begin, insert log',
    SAVE_WITH_STEP,
    `begin, insert log, ${SAVE_WITH_STEP}`,
    'begin, insert log',
    SAVE_WITH_STEP,
  ])
})

test('a call costs one checkpoint, which also records the outcome of the call before it', async () => {
  const call = { input: () => ({ item: 'a' }), compensate: rooms.release }
  const trip = workflow(trips, database, {
    ...defaults,
    steps: (steps) => steps.call('a', rooms.reserve, call).call('b', rooms.reserve, call),
  })
  const checkpoint = 'select, update hf.workflow'

  assert.deepEqual(await listRoundTrips(trip), [
    ...START,
    CLAIM,
    checkpoint,
    checkpoint,
    checkpoint,
  ])
})
