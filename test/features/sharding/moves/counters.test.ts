/**
 * Tests the values that belong to no bucket but must never go back for one: sequences and fencing tokens.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { acceptToken } from '../../../../packages/holdfast/src/db/leases/index.ts'
import { openOnServers } from './servers.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const

test('a sequence that handlers call themselves does not repeat its numbers', async () => {
  await using rig = await openOnServers(2, { sql: 'create sequence invoice_number' })
  const draw = async (shard: string): Promise<number> =>
    Number(await rig.column(shard, `select nextval('invoice_number')`))
  const before = await draw('a')

  await rig.move(REQUEST)

  assert.ok((await draw('b')) > before)
})

test('interleaved sequences need different offsets, and keep them', async () => {
  const sql = `create table orders (
    id int generated always as identity (increment by 16) primary key, owner text not null)`
  await using rig = await openOnServers(2, { tables: ['orders'], sql })
  const insert = async (shard: string): Promise<number> =>
    Number(
      await rig.column(shard, 'insert into orders (owner) values ($1) returning id', [
        rig.ownerIn(1),
      ]),
    )
  const ids = [await insert('a'), await insert('a')]
  const { problems } = await rig.mover().check(REQUEST)

  await rig.script('b', 'alter table orders alter id restart with 2')
  await rig.move(REQUEST)

  const next = await insert('b')
  assert.deepEqual([next % 16, next > Math.max(...ids)], [2, true])
  assert.match(problems.join(), /orders.id is unique and comes from a sequence/)
})

test('the target rejects a fencing token that the source would have rejected', async () => {
  await using rig = await openOnServers(2)
  const accept = (shard: string, name: string, token: string): Promise<void> =>
    rig.shard(shard).transaction({ timeoutMs: 60_000 }, (tx) => acceptToken(tx, { name, token }))
  await Promise.all([accept('a', 'new', '5'), accept('a', 'raised', '5'), accept('a', 'kept', '1')])
  await Promise.all([accept('b', 'raised', '1'), accept('b', 'kept', '5')])

  await rig.move(REQUEST)

  for (const name of ['new', 'raised', 'kept']) {
    await assert.rejects(accept('b', name, '4'), { code: 'HF_LEASE_LOST' })
    await accept('b', name, '5')
  }
})
