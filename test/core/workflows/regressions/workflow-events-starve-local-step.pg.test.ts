/**
 * Each event rolled back the transaction that was running.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { sql } from '../../../../src/core/model/executor.ts'
import { postgres } from '../../../support/databases.ts'
import { database, decisions, defaults, Gate, log, WorkflowRig, trips } from '../rig.ts'
import { eventually } from '../../../support/eventually.ts'

const gate = new Gate()
let attempts = 0

const declared = workflow(trips, database, {
  ...defaults,
  events: decisions,
  async run(w) {
    await w.transaction('l', () => gate.pass().then(() => (attempts += 1)), { timeout: '60s' })
    await w.wait('w', 'approved', { timeout: '1h' })
  },
})

test('an event during a transaction does not repeat it', async () => {
  await using rig = await WorkflowRig.open(postgres, declared)
  using _ = gate
  await rig.start(declared, { id: 't1' })
  await rig.time.advanceThrough(gate.reached)
  await rig.deliver('approved', 't1')
  gate.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(attempts, 1)
})

test('under serializable isolation, an event waits for the transaction', async () => {
  const db = sql({ migrations: new URL('./', import.meta.url), isolation: 'serializable' })
  const own = new Gate()
  let runs = 0
  const serial = workflow(trips, db, {
    ...defaults,
    events: decisions,
    async run(w) {
      await w.transaction(
        'l',
        async ({ tx }) => {
          runs += 1
          await log(tx, 'l')
          await own.pass()
        },
        { timeout: '60s' },
      )
      await w.wait('w', 'approved', { timeout: '1h' })
    },
  })
  await using rig = await WorkflowRig.open(postgres)
  using _ = own
  const instance = await rig.addInstance([serial], { db })
  await rig.start(serial, { id: 't1' }, instance)
  await rig.time.advanceThrough(own.reached)
  const waiters = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

  let isDelivered = false
  const delivery = rig.deliver('approved', 't1', instance).finally(() => (isDelivered = true))
  await eventually(async () => isDelivered || (await rig.trips.query(waiters)).rowCount > 0)
  own.open()
  // On a slow machine the delivery gives up waiting for the lock, and its producer repeats it.
  if ((await rig.time.advanceThrough(delivery)) !== 204)
    await rig.deliver('approved', 't1', instance)
  await rig.until(serial, 't1')

  assert.deepEqual([runs, await rig.lines('trips')], [1, ['l']])
})
