/**
 * A backlog of runs took every connection, so requests timed out and /readyz failed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, WorkflowRig, trips } from '../rig.ts'

test('slow steps leave connections for requests, /readyz and other workflows', async (t) => {
  const gate = Promise.withResolvers<void>()
  let running = 0
  const hold = (): Promise<void> => {
    running += 1
    return gate.promise
  }
  const slow = workflow(trips, database, {
    ...defaults,
    run: (w) => w.transaction('hold', hold, { timeout: '50s' }),
  })
  const quick = workflow(trips, database, {
    ...defaults,
    name: 'quick',
    run: (w) => w.transaction('pass', () => {}),
  })
  await using rig = await WorkflowRig.open(postgres)
  const pool = connectPostgres({ url: rig.url ?? '', poolSize: 10 })
  t.after(() => pool.close())
  const instance = await rig.addInstance([slow, quick], { pool })
  try {
    await rig.insert(slow, ...Array.from({ length: 40 }, (_, n) => ({ id: `t${n}` })))
    await rig.time.advanceUntil(() => running >= 6)

    assert.equal((await instance.health.readiness()).ready, true)
    await rig.start(quick, { id: 'q' }, instance)
    assert.equal((await rig.until(quick, 'q')).status, 'completed')
    assert.equal(running, 6)
  } finally {
    gate.resolve()
  }
  await rig.time.advanceUntil(() => rig.count('completed') === 41)
  assert.equal(rig.count('step-failed'), 0)
})
