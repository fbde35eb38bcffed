/**
 * Events that are scheduled, parked, running or blocked behind those survive a move and a failover.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { redrive } from '../../../../src/core/events/dead-letters.ts'
import { postgres } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { startCluster } from '../../../support/postgres-cluster.ts'
import { startAddress } from '../../../support/replicas/address.ts'
import { MoveRig } from './rig.ts'

const STATUSES = `select string_agg(status, ' ' order by seq) from hf.waiting_event where ordering_key = $1`

/** Runs `disrupt` while events wait on shard a. They are on `shard` afterwards. */
async function assertSurvived(
  rig: MoveRig,
  shard: string,
  disrupt: () => Promise<unknown>,
): Promise<void> {
  const owners = [rig.ownerIn(1), rig.ownerIn(2), rig.ownerIn(3)] as const
  const [scheduled, parked, running] = owners
  const expectStatuses = (on: string, owner: string, expected: string | null) =>
    eventually(async () => (await rig.column(on, STATUSES, [owner]))[0] === expected)
  const changeRetry = (on: string, owner: string, change: string) => {
    const text = `update hf.waiting_event set ${change} where ordering_key = $1 and status = 'scheduled' returning 1`
    return eventually(async () => (await rig.column(on, text, [owner])).length === 1)
  }
  await rig.audit.query('alter table log add constraint broken check (balance > 1)')
  for (const owner of [...owners, ...owners]) await rig.deposit(owner)
  for (const owner of owners) await expectStatuses('a', owner, 'scheduled blocked')
  for (const owner of [scheduled, running])
    await changeRetry('a', owner, `wake_at = now() + interval '1 hour'`)
  await changeRetry('a', parked, `status = 'parked', wake_at = null`)
  await rig.audit.query('alter table log drop constraint broken')
  const [applied, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const pass = rig.aroundDelivery
  rig.aroundDelivery = async (deliver) => {
    rig.aroundDelivery = pass
    const response = await deliver()
    applied.resolve()
    await answered.promise
    return response
  }
  await changeRetry('a', running, 'wake_at = now()')
  await applied.promise
  await expectStatuses('a', running, 'running blocked')

  await disrupt().finally(answered.resolve)
  for (const owner of owners) await rig.deposit(owner)

  await eventually(async () => (await rig.received(running)).length >= 3)
  await expectStatuses(shard, scheduled, 'scheduled blocked blocked')
  await expectStatuses(shard, parked, 'parked blocked blocked')
  await changeRetry(shard, scheduled, 'wake_at = now()')
  assert.equal(await redrive(rig.shard(shard), { key: parked }), 1)
  for (const owner of owners) await expectStatuses(shard, owner, null)
  await rig.assertEventsInOrder()
}

test('waiting events are delivered once and in order after a move', async () => {
  await using rig = await MoveRig.open(await postgres.fresh('core'), [
    await postgres.fresh('sharding'),
    await postgres.fresh('sharding'),
  ])

  await assertSurvived(rig, 'b', () => rig.move({ buckets: [1, 2, 3], to: 'b' }))

  assert.deepEqual(await rig.column('a', 'select event_id from hf.waiting_event'), [])
  await rig.assertIntact()
})

test('waiting events are delivered once and in order after a failover', async () => {
  await using cluster = await startCluster()
  using address = await startAddress(cluster.primary)
  const pool = connectPostgres({ url: address.url })
  const shard = Object.assign(pool, { url: address.url, [Symbol.asyncDispose]: () => pool.close() })
  await using rig = await MoveRig.open(await postgres.fresh('core'), [
    shard,
    await postgres.fresh('sharding'),
  ])

  await assertSurvived(rig, 'a', async () => {
    await cluster.primary.crash()
    await cluster.standby.promote()
    address.moveTo(cluster.standby)
  })
})
