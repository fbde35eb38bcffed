/**
 * S1: shard logic is spread through the code.
 *
 * A customer's data moves to another database while an instance with the old rule is running.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { cartsEdge as carts } from '../extensions/sharding/routing/carts/system.ts'
import { customerIn, Rig } from '../extensions/sharding/routing/rig.ts'

const customer = customerIn(0)

const shardOf = (name: string): string => (name < 'm' ? 'a' : 'b')

describe('data that moves to another shard', () => {
  test('without the fence, a hard-coded rule reads the old copy, and its acknowledged write is lost', async () => {
    await using rig = await Rig.create()
    const { call } = await rig.start()
    await call(carts.add, { customer, note: '1 before' })
    await rig.database('a').query('drop trigger holdfast_fence_new on entry')

    await rig.move(0, 'a', 'b')
    await call(carts.add, { customer, note: '2 new instance' })
    await rig
      .database(shardOf(customer))
      .query(`insert into entry values ($1, '3 old instance')`, [customer])

    assert.deepEqual(await rig.stored(shardOf(customer), customer), ['1 before', '3 old instance'])
    assert.deepEqual(await call(carts.notes, { customer }), ['1 before', '2 new instance'])
  })

  test('instances with stale routes are redirected, for reads and for writes', async () => {
    await using rig = await Rig.create()
    const [writer, reader] = [await rig.start(), await rig.start()]
    await writer.call(carts.add, { customer, note: '1 before' })

    await rig.move(0, 'a', 'b')
    await writer.call(carts.add, { customer, note: '2 after' })

    assert.deepEqual(await reader.call(carts.notes, { customer }), ['1 before', '2 after'])
    assert.deepEqual(await rig.stored('a', customer), ['1 before'])
  })
})
