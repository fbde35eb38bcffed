/**
 * Canceled jobs kept their turns, and each claim removed only one for each free slot.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { countTurns } from '../../../conformance/work-queue/rig.ts'
import { startCountedWorker } from '../counted-worker.ts'

for (const [lanes, account] of [
  ['keys', `''`],
  ['tenants', 'n'],
])
  test(`the jobs among and after 1,500 canceled ${lanes} start within 200 round trips`, async () => {
    const started: unknown[] = []
    const sync = job({
      name: 'sync',
      concurrency: { max: 1 },
      run: ({ input }) => void started.push(input),
    })
    await using rig = await startCountedWorker([sync])
    await rig.db.query(`insert into hf.job (name, tenant, id, status, wake_at, account, key, input)
      select 'sync', '', gen_random_uuid(), 'ready', clock_timestamp(), ${account}, n, to_json(n)
      from generate_series(1, 1500) as n`)
    await rig.db.query(
      `update hf.job set status = 'canceled', expires_at = 'infinity' where key <> '300'`,
    )
    await rig.jobs.enqueue(sync, 'new')

    const before = rig.time.roundTrips
    await rig.time.notify()

    assert.deepEqual(started, [300, 'new'])
    assert.ok(rig.time.roundTrips - before < 200, `${rig.time.roundTrips - before} round trips`)
    assert.equal(await countTurns(rig.db, 'job'), 0)
  })
