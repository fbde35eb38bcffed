/**
 * Tests moves of a service that had data before it was sharded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import type { MoveCheck } from '../../../../src/extensions/sharding/moves/move.ts'
import { checkShards } from '../../../../src/extensions/sharding/routing/membership.ts'
import {
  publishRoutes,
  writeOwnership,
} from '../../../../src/extensions/sharding/routing/ownership.ts'
import { schedule, type Schedule } from '../../../../src/core/model/schedules/schedule.ts'
import { type MoveRig, SKIP_FENCE } from './rig.ts'
import { openOnServers } from './servers.ts'

const SCHEDULES = [schedule({ name: 'tick', cron: '@yearly', run: () => {} })]

/** Checks a move of a service that has the unsharded table `plans`. */
async function checkWithPlans(
  rig: MoveRig,
  schedules: readonly Schedule[] = [],
  migratedBy: 'holdfast' | 'external' = 'holdfast',
): Promise<MoveCheck> {
  const { wallets } = rig.declared
  const sharding = { ...rig.declared.sharding, unshardedTables: ['plans', '_prisma_migrations'] }
  const service = { ...wallets, schedules, db: { ...wallets.db, sharding, migratedBy } }
  const mover = createMover({ service, world: rig.world, shards: rig.moverShards() })
  return mover.check({ buckets: [1], to: 'b', method: 'held' })
}

test('a reference table that differs refuses the move, unless a schedule may own it', async () => {
  await using rig = await openOnServers(2)
  const onBoth = async (text: string): Promise<void> => {
    for (const shard of ['a', 'b']) await rig.script(shard, text)
  }
  await onBoth(`create table plans (id int primary key, price int, created_at timestamptz default now());
    insert into plans values (1, 10)`)
  assert.deepEqual((await checkWithPlans(rig)).problems, [])

  await rig.script('a', 'update plans set price = 20')
  const differs = /public.plans differs between shards 'a' and 'b'/
  assert.match((await checkWithPlans(rig)).problems.join(), differs)

  await onBoth('create table _prisma_migrations as select gen_random_uuid() as id')
  const external = await checkWithPlans(rig, [], 'external')
  assert.match(external.problems.join(), differs)
  assert.doesNotMatch(external.problems.join(), /_prisma_migrations/)

  const { problems, warnings } = await checkWithPlans(rig, SCHEDULES)
  assert.deepEqual(problems, [])
  assert.match(warnings.join(), differs)

  await onBoth('alter table wallets add plan int references plans')
  assert.match((await checkWithPlans(rig, SCHEDULES)).problems.join(), differs)
})

test("the rows that an old migration inserts on a new shard are replaced by the owner's", async () => {
  const sql = `insert into wallets values ('house', 100); insert into entries (owner, request) values ('house', 'seed')`
  await using rig = await openOnServers(3, { sql })
  await rig.deposit('house')
  const buckets = [rig.bucketOf('house')]

  for (const [to, method] of [
    ['b', 'logical'],
    ['c', 'held'],
  ] as const) {
    await rig.move({ buckets, to, method })
    assert.deepEqual(await rig.column(to, 'select balance from wallets'), [101])
    assert.deepEqual(await rig.column(to, 'select count(*)::int from entries'), [2])
  }
})

test('a move keeps the seed rows of a bucket that the target owns', async () => {
  await using rig = await openOnServers(2, { sql: `insert into wallets values ('house', 100)` })
  const bucket = rig.bucketOf('house')
  // A service that starts with two shards gives each of them buckets without a move.
  await writeOwnership(rig.shard('a'), [{ bucket, state: 'moved', epoch: 1 }])
  await writeOwnership(rig.shard('b'), [{ bucket, state: 'owned', epoch: 2 }])
  await publishRoutes(rig.shard('a'), [{ bucket, shard: 'b', epoch: 2 }])

  await rig.move({ buckets: [bucket === 1 ? 2 : 1], to: 'b', method: 'held' })

  assert.equal(await rig.call('balance', { owner: 'house' }), 100)
})

test('a new shard with rows that no migration has written is refused', async () => {
  await using rig = await openOnServers(2, { sql: `insert into wallets values ('house', 100)` })
  await rig.script('b', `delete from hf.shard_identity; insert into wallets values ('ada', 1)`)
  const names = ['a', 'b']
  const reachable = names.map((name) => ({ name, database: rig.shard(name) }))

  await assert.rejects(
    checkShards({ service: 'wallets', sharding: rig.declared.sharding, names, reachable }),
    /the new shard 'b' already has data/,
  )
})

test('rows that a restore wrote together with the history of migrations are no seed rows', async () => {
  await using rig = await openOnServers(2)
  const buckets = [rig.bucketOf('ada')]
  await rig.script(
    'b',
    `${SKIP_FENCE}; update hf.migration set name = name; insert into wallets values ('ada', 1)`,
  )

  await assert.rejects(rig.start({ buckets, to: 'b' }), /public.wallets on shard 'b' has rows/)
})

test('a move sends only the earlier idempotency records that the target lacks', async () => {
  await using rig = await openOnServers(2)
  const insert = (id: string, age: string): Promise<unknown> =>
    rig.column(
      'a',
      `insert into hf.inbox (id, kind, response, created_at) values (hf.inbox_id('old', $1), 0, $1, now() - $2::interval)`,
      [id, age],
    )
  const sentIn = async (bucket: number): Promise<readonly string[]> => {
    const ids: string[] = []
    const mover = rig.mover((sent) => void ids.push(...(sent.match(/record-\d/g) ?? [])))
    const { id } = await rig.start({ buckets: [bucket], to: 'b', method: 'held' })
    assert.equal((await mover.run(id)).status, 'completed')
    return [...new Set(ids)]
  }
  await insert('record-1', '2 hours')

  assert.deepEqual(await sentIn(1), ['record-1'])
  assert.deepEqual(await sentIn(2), [])

  await insert('record-2', '5 hours')
  assert.deepEqual(await sentIn(3), ['record-2'])
  assert.deepEqual(await rig.column('b', 'select count(*)::int from hf.inbox'), [2])
})

test('the check finds an earlier event whose shard key is unknown, and assigns no bucket', async () => {
  await using rig = await openOnServers(2)
  await rig.column(
    'a',
    `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, status)
     values ('wallets>audit', '', gen_random_uuid(), 'e1', 'ada', '{}', '{"event":"wallets.removed"}', 'parked')`,
  )

  const { problems } = await rig.mover().check({ buckets: [1], to: 'b' })

  assert.match(problems.join(), /undelivered event wallets.removed from before it was sharded/)
  assert.deepEqual(await rig.column('a', 'select bucket::int from hf.waiting_event'), [-1])
})

test('a move to a shard that no instance has started with is refused', async () => {
  await using rig = await openOnServers(2)
  // This is how `holdfast migrate` leaves a new shard.
  await rig.column('b', 'update hf.shard_identity set sharded_tables = default')

  await assert.rejects(
    rig.start({ buckets: [1], to: 'b' }),
    /no instance .* has started with shard 'b'/,
  )
})
