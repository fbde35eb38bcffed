/** The ordering keys of environments that share a database. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lockSlotOf } from '../../../../src/core/events/outbox/partition.ts'
import { openEnvironments } from '../../client/environments-rig.ts'
import { orders, recording } from './orders.ts'

test('an ordering key waits only for its own environment, and for version 0.4', async () => {
  await using db = await openEnvironments()
  const emit = async (query: string) => {
    const [environment, subscriptions] = [db.variables(query), [recording('mail')]]
    const client = await db.session()
    await client.query(`begin; set local lock_timeout = '10ms'`)
    const holdfast = db.connect({ environment, subscriptions })
    await holdfast.in(client).emit(orders.placed, { id: 'a', n: 1 })
    return client
  }

  const [preview, production] = [await emit('?schema=pr42'), await emit('')]
  await production.query('rollback')

  await assert.rejects(emit('?schema=pr42'), /lock timeout/)
  const { space, slot } = lockSlotOf('orders', 'a')
  const lockOfEarlierVersion = `select pg_try_advisory_xact_lock(${space}, ${slot})`
  assert.deepEqual(await db.rows(lockOfEarlierVersion), [[false]])
  await preview.query('rollback')
  assert.deepEqual(await db.rows(lockOfEarlierVersion), [[true]])
})
