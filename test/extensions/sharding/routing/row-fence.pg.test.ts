/**
 * Each shard checks the bucket of every row that is written to a sharded table.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { bucketOf } from '../../../../src/extensions/sharding/routing/bucket.ts'
import { installRowFence } from '../../../../src/extensions/sharding/routing/row-fence.ts'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import { readMigrations } from '../../../../src/services/host/migrations.ts'
import {
  nodeClock as clock,
  nodeRandom as random,
  nodeTimers as timers,
} from '../../../../src/core/base/world/node.ts'
import { cartsEdge as carts, cartsService, database as declared } from './carts/system.ts'
import { customerIn, Rig } from './rig.ts'

const LONG = { timeoutMs: 120_000 }
const [own, neighbor, remote] = [customerIn(0), customerIn(2), customerIn(1)]
const insert = (customer: string): string => `insert into entry values ('${customer}', 'new')`

test('handlers-write-their-own-bucket: a handler cannot write the rows of another key, on any shard', async () => {
  await using rig = await Rig.create()
  const { call, host } = await rig.start()
  for (const customer of [own, neighbor]) await call(carts.add, { customer, note: 'old' })
  const { database } = serviceContextOf(host).shards?.contextFor({ bucket: 0 }) ?? assert.fail()

  for (const text of [
    insert(remote),
    insert(neighbor),
    `update entry set note = 'changed'`,
    `update entry set customer = '${remote}' where customer = '${own}'`,
    `update entry set customer = '${own}'`,
    'delete from entry',
  ])
    await assert.rejects(
      database.transaction(LONG, (tx) => tx.application.query(text)),
      { message: /a row of another shard key/, fix: /emit an event/ },
      text,
    )

  assert.deepEqual(await rig.stored('a', own), ['old'])
  assert.deepEqual(await rig.stored('a', neighbor), ['old'])
})

test('a release whose shardBy has changed misplaces no row', async () => {
  await using rig = await Rig.create()
  const shardBy = { ...cartsService.shardBy, add: () => own }
  const { call } = await rig.start(undefined, { ...cartsService, shardBy })

  assert.equal((await call.outcome(carts.add, { customer: remote, note: 'x' })).kind, 'failed')
  assert.deepEqual(await rig.stored('a', remote), [])
})

test('new-rows-go-to-their-owner: an unsharded release cannot add rows to a bucket that has left', async () => {
  await using rig = await Rig.create()
  const { sharding: _sharding, ...db } = cartsService.db
  const unsharded = await rig.start({ a: 'a' }, { ...cartsService, db })
  await rig.start()
  await unsharded.call(carts.add, { customer: own, note: 'before' })

  await rig.move(0, 'a', 'b')
  const { kind } = await unsharded.call.outcome(carts.add, { customer: own, note: 'after' })
  await unsharded.call(carts.add, { customer: neighbor, note: 'stays' })

  assert.notEqual(kind, 'ok')
  assert.deepEqual(await rig.stored('a', own), ['before'])
})

test("only Holdfast's migrations, and transactions that ask for it, add seed rows of another shard", async () => {
  await using rig = await Rig.create()
  await (await rig.start()).drain()
  const shard = rig.database('a')
  const seed = { number: 2, name: 'seed', sql: insert(remote) }

  await assert.rejects(shard.query(seed.sql), { code: 'HF_DB_WRONG_SHARD' })
  await migrate(shard, [...(await readMigrations(cartsService)), seed])
  await shard.transaction(LONG, (tx) =>
    tx.script(`set local holdfast.skip_row_fence = on; ${seed.sql}`),
  )
  await shard.query(`update entry set note = 'seed'`)

  assert.deepEqual(await rig.stored('a', remote), ['seed', 'seed'])
})

test('the triggers follow the declaration, and need a privilege only if they change', async (t) => {
  await using rig = await Rig.create()
  await (await rig.start()).drain()
  const shard = rig.database('a')
  const url = `${rig.url('a')}?options=-crole%3Dpg_read_all_data`
  const restricted = openDatabase(connectPostgres({ url }), { clock, random, timers })
  t.after(() => restricted.close())
  const { sharding } = declared

  await installRowFence(restricted, sharding)
  await installRowFence(shard, { ...sharding, tables: {}, unshardedTables: ['entry'] })
  await shard.query(insert(remote))
  await assert.rejects(installRowFence(restricted, sharding), { fix: /holdfast migrate/ })
  await installRowFence(shard, { ...sharding, tables: { entry: 'note' } })
  await installRowFence(shard, sharding)

  await assert.rejects(shard.query(insert(remote)), { code: 'HF_DB_WRONG_SHARD' })
  await shard.query(insert(own))
})

test('bucket-functions-always-agree: `hf.bucket_of` computes the same buckets for every key type', async () => {
  await using rig = await Rig.create()
  await (await rig.start()).drain()
  const shard = rig.database('a')

  for (const [keyType, key] of [
    ['text', 'back\\slash é'],
    ['uuid', '0198c0de-0000-7000-8000-00000000002a'],
    ['integer', '-9007199254740993'],
  ] as const) {
    await shard.query('update hf.shard_identity set key_type = $1, buckets = 4096', [keyType])
    const { rows } = await shard.query('select hf.bucket_of($1) as bucket', [key])
    assert.deepEqual(rows, [{ bucket: bucketOf({ keyType, buckets: 4096 }, key) }])
  }
})
