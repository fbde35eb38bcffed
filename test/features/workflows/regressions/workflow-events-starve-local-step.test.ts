/**
 * Each event rolled back the local step that was running.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow, sql } from '../../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, eventually, Gate, hotel, log, WorkflowRig, trips } from '../rig.ts'

const gate = new Gate()

const declared = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps
      .local('l', () => gate.pass(), { timeout: '60s' })
      .waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' }),
})

test('an event during a local step does not repeat it', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  using _ = gate
  await rig.start(declared, { id: 't1' })
  await gate.reached
  await rig.deliver('approved', 't1')
  gate.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(rig.count('step-started'), 1)
})

test('under serializable isolation, the repetition of the step makes further events wait', async () => {
  const db = sql({ migrations: new URL('./', import.meta.url), isolation: 'serializable' })
  const deliveries: Promise<number>[] = []
  const gates: Gate[] = []
  const repeated = workflow(trips, db, {
    ...defaults,
    steps: (steps) =>
      steps
        .local(
          'l',
          async ({ tx }) => {
            await log(tx, 'l')
            const own = new Gate()
            if (gates.push(own) <= 2) await own.pass()
          },
          { timeout: '60s' },
        )
        .waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' }),
  })
  await using rig = await WorkflowRig.openWithoutWorker(postgres)
  const instance = await rig.addInstance([repeated], { db })
  await rig.start(repeated, { id: 't1' }, instance)
  const waiters = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

  for (const attempt of [0, 1]) {
    using _ = await eventually(() => gates[attempt])
    let isDelivered = false
    deliveries.push(rig.deliver('approved', 't1', instance).finally(() => (isDelivered = true)))
    await eventually(async () => isDelivered || (await rig.trips.query(waiters)).rowCount > 0)
  }
  await Promise.all([rig.until(repeated, 't1'), ...deliveries])

  assert.deepEqual([gates.length, await rig.lines('trips')], [2, ['l']])
})
