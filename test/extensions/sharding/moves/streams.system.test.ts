/**
 * Tests that streams and projections move with their bucket, between separate servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import {
  forgetProjection,
  rebuildProjection,
  retryProjection,
} from '../../../../src/extensions/event-sourcing/projections/operations.ts'
import { listProjections } from '../../../../src/extensions/event-sourcing/projections/status.ts'
import { onAppended } from '../../../../src/extensions/event-sourcing/projections/inline.ts'
import { Projector } from '../../../../src/extensions/event-sourcing/projections/projector.ts'
import { registerProjection } from '../../../../src/extensions/event-sourcing/projections/registration.ts'
import { readDirectory } from '../../../../src/extensions/sharding/routing/ownership.ts'
import { STREAM_BUCKET_TABLES } from '../../../../src/extensions/sharding/routing/bucket-tables.ts'
import {
  listStreams,
  showEvents,
  showState,
} from '../../../../src/extensions/event-sourcing/streams/operations.ts'
import { nodeTimers } from '../../../../src/core/base/world/node.ts'
import { sleep } from '../../../../src/core/base/world/wait.ts'
import { runCli } from '../../../support/command-line.ts'
import { eventually } from '../../../support/eventually.ts'
import { byLevel } from '../../../support/level.ts'
import {
  declareEventSourced,
  PROJECTION_TABLES,
  PROJECTIONS,
  versionsIn,
} from './event-sourced/system.ts'
import { type MoveRig, startLoad } from './rig.ts'
import { openOnServers } from './servers.ts'

const DEFERRED = { name: 'deferred', version: 1 }

const LOAD_PAUSE_MS = byLevel({ push: 60, full: 10 })

const FAILING = 'select name from hf.projection where attempts > 0'

const HELD_BUCKETS = `
  select from pg_locks where classid = 'hf.shard_bucket'::regclass and mode = 'ExclusiveLock' and granted`

const BLOCKED_PROJECTORS = `
  select from pg_stat_activity where wait_event_type = 'Lock' and query like '%enter_bucket_to_project%'`

const REPLICATION_WORKERS = 'select from pg_stat_subscription where pid is not null'

function open(beforeDeferred?: () => Promise<void> | void): Promise<MoveRig> {
  return openOnServers(2, {
    sql: PROJECTION_TABLES,
    declare: (shards) => declareEventSourced(shards, beforeDeferred),
  })
}

async function deposit(rig: MoveRig, buckets: readonly number[], times = 1): Promise<void> {
  for (let n = 0; n < times; n += 1)
    for (const bucket of buckets) await rig.deposit(rig.ownerIn(bucket))
}

/** Checks that each stream and its projected rows are complete, in order, and only on their owner. */
async function assertExact(rig: MoveRig): Promise<void> {
  const routes = await readDirectory(rig.shard('a'))
  const byOwner = [...Map.groupBy(rig.acknowledged.values(), ({ owner }) => owner)]
  for (const shard of ['a', 'b']) {
    await eventually(async () =>
      (await listProjections(rig.declared.wallets, rig.shard(shard))).every(
        ({ status, pending }) => status === 'live' && pending === 0,
      ),
    )
    const own = byOwner.filter(([owner]) => routes[rig.bucketOf(owner)]?.shard === shard)
    const check = async (text: string, expected: readonly string[]): Promise<void> =>
      assert.deepEqual(
        new Set(await rig.column(shard, text)),
        new Set(expected),
        `${shard}: ${text}`,
      )
    const lists = own.map(([owner, all]) => `${owner} {${all.map((_, n) => n + 1).join()}}`)
    const heads = own.map(([owner, all]) => `wallet/${owner} ${all.length}`)
    for (const table of PROJECTIONS)
      await check(`select concat(owner, ' ', versions) from ${table}`, lists)
    await check(
      `select concat(substr(stream_id, 8), ' ', array_agg(version order by seq)) from hf.stream_event group by stream_id`,
      lists,
    )
    for (const table of ['stream', 'projection_position'])
      await check(`select concat(stream_id, ' ', version) from hf.${table}`, heads)
    await check(
      'select stream_id from hf.stream_snapshot',
      own.filter(([, all]) => all.length >= 3).map(([owner]) => `wallet/${owner}`),
    )
  }
  await rig.assertIntact()
}

async function suspendDeferred(rig: MoveRig): Promise<void> {
  await rig.column('a', `update hf.projection set retry_at = 'infinity' where name = 'deferred'`)
}

async function resumeDeferred(rig: MoveRig): Promise<void> {
  await rig.column('a', 'update hf.projection set retry_at = null')
}

async function rebuildAll(rig: MoveRig): Promise<void> {
  for (const shard of ['a', 'b'])
    for (const name of PROJECTIONS) await rebuildProjection(rig.shard(shard), { name, version: 1 })
}

// On a push, the tests of `hand-over-waits-for-projections` and `verification-never-waits-for-projections` check what
// logical replication adds.
for (const method of byLevel({ push: ['held'], full: ['logical', 'held'] } as const)) {
  test(`${method}: each event is applied once across moves and a revert under load, and by a rebuild`, async () => {
    // The projection is slow, so that it has a backlog whenever writes are held.
    await using rig = await open(() => sleep(nodeTimers, 2 * LOAD_PAUSE_MS))
    const buckets = [1, 2, 3, 4]
    await deposit(rig, buckets, 4)
    {
      await using running = new AsyncDisposableStack()
      running.use(
        startLoad(
          rig,
          buckets.map((bucket) => rig.ownerIn(bucket)),
          byLevel({ push: 1, full: 2 }),
          LOAD_PAUSE_MS,
        ),
      )
      const { id } = await rig.move({ buckets: [1, 2], to: 'b', method })
      await deposit(rig, buckets)
      await rig.move({ buckets: [3], to: 'b', method })
      const reverse = await rig.mover().revert(id)
      assert.equal((await rig.mover().run(reverse.id)).status, 'completed')
      await deposit(rig, buckets)
    }
    await assertExact(rig)
    await rig.assertEventsInOrder()

    await rebuildAll(rig)
    await deposit(rig, buckets)
    await assertExact(rig)
  })
}

for (const method of ['logical', 'held'] as const)
  test(`${method}: a parked stream moves with its bucket, and the new shard applies its missing events`, async () => {
    await using rig = await openOnServers(2, {
      sql: `${PROJECTION_TABLES} alter table deferred add constraint short check (cardinality(versions) < 3);`,
      declare: (shards) => declareEventSourced(shards, undefined, 'park-stream'),
    })
    const PARKED = 'select last_version - version from hf.projection_parked'
    await deposit(rig, [1], 4)
    await deposit(rig, [2])
    await eventually(async () => (await rig.column('a', PARKED)).join() === '2')

    await rig.move({ buckets: [1], to: 'b', method })
    await deposit(rig, [1])
    await eventually(async () => (await rig.column('b', PARKED)).join() === '3')
    for (const shard of ['a', 'b']) {
      await rig.column(shard, 'alter table deferred drop constraint short')
      await retryProjection(rig.shard(shard), DEFERRED)
    }

    await assertExact(rig)
  })

test('a release whose shardBy gives stored streams another bucket does not start', async () => {
  await using rig = await open()
  await deposit(rig, [1])
  await rig.restart()

  await rig.column('a', 'update hf.stream set bucket = 2')

  await assert.rejects(rig.restart(), /in bucket 2, but its `shardBy` now returns/)
})

test('streams from before sharding get their bucket, and move', async () => {
  await using rig = await open()
  await deposit(rig, [1, 2], 4)
  for (const table of STREAM_BUCKET_TABLES)
    await rig.column('a', `update hf.${table} set bucket = -1`)
  await deposit(rig, [1])

  await rig.move({ buckets: [1], to: 'b', method: 'held' })

  await deposit(rig, [1, 2])
  assert.equal(await rig.call('projected', { owner: rig.ownerIn(1) }), 6)
  await assertExact(rig)
})

test('verification-never-waits-for-projections: the verification holds a lagging projection back instead of waiting for it', async () => {
  await using rig = await open()
  await deposit(rig, [1])
  await assertExact(rig)
  const { id } = await rig.start({ buckets: [1], to: 'b', method: 'logical', maxCatchUpMs: 20_000 })
  assert.ok(await rig.runAndKill(id, (sent) => sent.includes('"verify"')))
  await suspendDeferred(rig)
  await deposit(rig, [1])
  const has = async (text: string): Promise<boolean> => (await rig.column('a', text)).length > 0
  const isApplied = (): Promise<boolean> => has(`select from deferred where versions = '{1,2}'`)
  let wasAppliedInPause: boolean | undefined
  const mover = rig.mover(async (_, shard) => {
    if (wasAppliedInPause !== undefined || shard !== 'b' || !(await has(HELD_BUCKETS))) return
    await resumeDeferred(rig)
    await eventually(async () => (await has(BLOCKED_PROJECTORS)) || isApplied())
    wasAppliedInPause = await isApplied()
  })

  const { status, error } = await mover.run(id)

  assert.deepEqual([status, error, wasAppliedInPause], ['completed', undefined, false])
  await assertExact(rig)
})

test('projection-batches-are-fenced: a projection that hangs during the pause does not prolong it', async () => {
  const state = { isAppended: false, isSealed: false, batches: 0 }
  const hang = Promise.withResolvers<void>()
  await using rig = await open(async () => {
    if (!state.isSealed) return
    state.batches += 1
    await hang.promise
  })
  const { id } = await rig.start({ buckets: [1], to: 'b', method: 'held', maxPauseMs: 2_000 })
  // An event is appended after the projections have caught up, and its batch starts after the seal.
  const mover = rig.mover(async (sent) => {
    if (!state.isAppended && sent.includes('projection_backlog')) {
      state.isAppended = true
      await suspendDeferred(rig)
      await deposit(rig, [1])
    } else if (!state.isSealed && sent.includes(`set phase = 'sealed'`)) {
      state.isSealed = true
      await resumeDeferred(rig)
      await eventually(() => state.batches > 0)
    }
  })

  const { status, error } = await mover.run(id)
  await deposit(rig, [1])
  const failed = await rig.column('a', FAILING)
  hang.resolve()

  assert.deepEqual([status, state.batches, failed], ['reverted', 1, []])
  assert.match(error ?? '', /did not apply the last events in time|did not fit into a pause/)
  await assertExact(rig)
})

test('hand-over-waits-for-projections: the target waits for the rows that a projection writes after the seal', async () => {
  await using rig = await open()
  const { id } = await rig.start({ buckets: [1], to: 'b', method: 'logical' })
  const marker = async (shard: string): Promise<string> =>
    String(await rig.column(shard, 'select number from hf.move_marker'))
  const alterSubscription = async (action: string): Promise<void> => {
    const [name] = await rig.column('b', 'select subname::text from pg_subscription')
    await rig.script('b', `alter subscription ${String(name)} ${action}`)
  }
  const state = { isAppended: false, isSealed: false, polls: 0 }
  const mover = rig.mover(async (sent) => {
    if (!state.isAppended && sent.includes('projection_backlog')) {
      state.isAppended = true
      await suspendDeferred(rig)
      await deposit(rig, [1])
    } else if (!state.isSealed && sent.includes(`set phase = 'sealed'`)) {
      state.isSealed = true
      // Replication stalls after the seal has arrived, and before the projection writes.
      await eventually(async () => (await marker('a')) === (await marker('b')))
      await alterSubscription('disable')
      await eventually(async () => (await rig.column('b', REPLICATION_WORKERS)).length === 0)
      await resumeDeferred(rig)
    } else if (state.isSealed && sent.includes('select 1 from hf.move_marker')) {
      // A mover that does not wait reads the marker twice.
      state.polls += 1
      if (state.polls === 3) await alterSubscription('enable')
    }
  })

  const { status, error } = await mover.run(id)

  assert.deepEqual([status, error], ['completed', undefined])
  await assertExact(rig)
})

test('an append that follows its bucket wakes the projector of the new shard', async () => {
  await using rig = await open()
  const woken: string[] = []
  for (const { name, context } of serviceContextOf(rig.host).shards?.all ?? [])
    onAppended(context.database, () => woken.push(name))
  await rig.move({ buckets: [1], to: 'b', method: 'held' })

  await deposit(rig, [1])

  assert.deepEqual(new Set(woken), new Set(['b']))
})

test('a failing projection prevents a move', async () => {
  let isFailing = true
  await using rig = await open(() => {
    if (isFailing) throw new RangeError('no such currency')
  })
  await deposit(rig, [1])
  await eventually(async () => (await rig.column('a', FAILING)).length > 0)

  await assert.rejects(rig.start({ buckets: [1], to: 'b' }), /deferred@1 is failing/)

  isFailing = false
  await resumeDeferred(rig)
  await assertExact(rig)
})

test('a move and a rebuild exclude each other, and a version that is added waits for the move', async () => {
  await using rig = await open()
  await deposit(rig, [1, 2], 3)
  await assertExact(rig)
  const setState = (state: string) =>
    rig.column('b', `update hf.projection set state = $1 where name = 'deferred'`, [state])
  const early = await rig.start({ buckets: [1], to: 'b', method: 'held' })
  await setState('clearing')
  await assert.rejects(
    rig.start({ buckets: [2], to: 'b' }),
    /'b', the projection deferred@1 is being built/,
  )
  assert.match((await rig.mover().run(early.id)).error ?? '', /is being built/)
  await setState('live')

  const { id } = await rig.start({ buckets: [1], to: 'b', method: 'logical' })
  assert.ok(await rig.runAndKill(id, (sent) => sent.includes('"catch-up"')))
  const added = versionsIn('added')
  const projectors =
    serviceContextOf(rig.host).shards?.all.map(({ context }) => new Projector(context, added)) ?? []
  const runAdded = async (): Promise<unknown[]> => {
    for (const each of projectors) while ((await each.runBatch()) === 'more');
    const text = `select concat(owner, ' ', versions) from added`
    return [await rig.column('a', text), await rig.column('b', text)]
  }
  for (const shard of ['a', 'b']) {
    await assert.rejects(rebuildProjection(rig.shard(shard), DEFERRED), /while buckets move/)
    await registerProjection(rig.shard(shard), added)
  }
  assert.deepEqual(await runAdded(), [[], []])

  assert.equal((await rig.mover().run(id)).status, 'completed')

  assert.deepEqual(await runAdded(), [[`${rig.ownerIn(2)} {1,2,3}`], [`${rig.ownerIn(1)} {1,2,3}`]])
  await assert.rejects(rig.start({ buckets: [2], to: 'b' }), /projections forget added@1/)
  for (const shard of ['a', 'b']) await forgetProjection(rig.shard(shard), added)
  await assertExact(rig)
})

test('handlers reach only the streams of their bucket, and operators reach all', async () => {
  await using rig = await open()
  await deposit(rig, [1, 2], 3)
  await rig.move({ buckets: [1], to: 'b', method: 'held' })
  await assertExact(rig)
  const ids = [1, 2].map((bucket) => `wallet/${rig.ownerIn(bucket)}`)
  const [id = ''] = ids

  assert.equal(await rig.call('read', { owner: rig.ownerIn(1), id }), 3)
  await assert.rejects(
    rig.call('read', { owner: rig.ownerIn(2), id }),
    /HF_STREAM_INVALID|HF_HANDLER_FAILED/,
  )

  const context = serviceContextOf(rig.host)
  const address = { stream: 'wallet', tenant: '', id }
  const listed = await listStreams(context, { ...address, id: '' }, 10)
  assert.deepEqual(
    listed.map((each) => each.id),
    ids.toSorted(),
  )
  assert.equal((await showEvents(context, address, { after: 0, limit: 10 })).events.length, 3)
  assert.equal((await showState(context, address, undefined)).state, '3')
  await eventually(async () => {
    const { streams, projections } = (await rig.host.inspect()).database ?? {}
    return streams?.[0]?.events === 6 && projections?.length === 2
  })

  const [a = '', b = ''] = rig.moverShards().map(({ replicationUrl }) => replicationUrl)
  const environment = {
    HOLDFAST_SERVICES: 'wallets',
    DATABASE_URL_WALLETS: a,
    DATABASE_URL_WALLETS__B: b,
  }
  const cli = (...args: string[]) =>
    runCli(
      ['projections', ...args, 'test/extensions/sharding/moves/event-sourced', '--json'],
      environment,
    )
  const status = await cli('status')
  assert.equal(JSON.parse(status.out).projections.length, 2, JSON.stringify(status))
  for (const shard of ['a', 'b']) await rig.column(shard, `update deferred set versions = '{}'`)
  assert.equal((await cli('rebuild', 'deferred', '--yes')).code, 0)
  await assertExact(rig)
})
