/**
 * Tests moves by logical replication between separate servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import type { Move } from '../../../../src/extensions/sharding/moves/move.ts'
import { whileOpen } from '../../../../src/extensions/sharding/moves/statement-options.ts'
import { eventually } from '../../../support/eventually.ts'
import { byLevel } from '../../../support/level.ts'
import { type MoveRig, startLoad, unreachable, SKIP_FENCE } from './rig.ts'
import { connect, openOnServers } from './servers.ts'
import { insertValues, readValues, VALUE_TABLES } from './values.ts'

const COPIED = /"catch-up"/
const LONG = { timeoutMs: 100_000 }

/** Starts a move of bucket 1 to shard b, and stops its mover once the rows have been copied. */
async function copyOnly(rig: MoveRig, options: object = {}): Promise<Move> {
  const move = await rig.start({ buckets: [1], to: 'b', method: 'logical', ...options })
  assert.ok(await rig.runAndKill(move.id, (sent) => COPIED.test(sent)))
  return move
}

async function assertReverts(rig: MoveRig, { id }: Move, reason: RegExp): Promise<void> {
  const { status, error } = await rig.mover().run(id)
  assert.equal(status, 'reverted', error)
  assert.match(error ?? '', reason)
}

test('one shard grows to three under load, although the mover is killed at every step', async () => {
  await using rig = await openOnServers(3)
  const bucketsPerMove = byLevel({ push: 2, full: 10 })
  const owners = Array.from({ length: 5 * bucketsPerMove }, (_, bucket) => rig.ownerIn(bucket))
  for (const owner of owners) await rig.deposit(owner)
  const points = [
    /'prepared', schema/,
    /create publication/,
    /pg_create_logical_replication_slot/,
    /create subscription/,
    /alter subscription \w+ enable/,
    COPIED,
    /"verify"/,
    /sha256\(convert_to/,
    /set phase = 'sealed'/,
    /,"confirmed"\]/,
    /,"handed-over"\]/,
    /,"completed"\]/,
    /shard_route as route/,
    /drop subscription/,
    /pg_drop_replication_slot/,
    /drop publication/,
    /delete from public/,
  ]
  {
    await using running = new AsyncDisposableStack()
    running.use(
      startLoad(rig, owners, byLevel({ push: 1, full: 4 }), byLevel({ push: 200, full: 10 })),
    )
    // Each point kills one mover, and each move has a mover killed in each of several steps.
    const grow = async (part: number): Promise<void> => {
      const buckets = Array.from(
        { length: bucketsPerMove },
        (_, index) => bucketsPerMove * part + index,
      )
      const { id, method } = await rig.start({ buckets, to: part % 2 === 0 ? 'b' : 'c' })
      assert.equal(method, 'logical')
      for (const point of points.filter((_, index) => index % 4 === part))
        assert.ok(await rig.runAndKill(id, (sent) => point.test(sent)), `${point} was reached`)
      const { status, error } = await rig.mover().run(id)
      assert.equal(status, 'completed', error)
    }
    await Promise.all([grow(0), grow(1)])
    await grow(2)
    await grow(3)
  }

  assert.deepEqual(
    await Promise.all([0, 1, 4].map((part) => rig.ownersOf(bucketsPerMove * part))),
    [['b'], ['c'], ['a']],
  )
  await rig.assertIntact()
  await rig.assertEventsInOrder()
})

test('rows arrive byte for byte, including large values that an update left unchanged', async () => {
  await using rig = await openOnServers(2, VALUE_TABLES)
  const [copied, streamed, held] = [rig.ownerIn(1), rig.ownerIn(2), rig.ownerIn(3)]
  for (const owner of [copied, held]) await insertValues(rig, owner)
  const { id } = await copyOnly(rig, { buckets: [1, 2] })
  await insertValues(rig, streamed)
  await rig.force('a', 'update samples set touched = 1')
  const read = (shard: string): Promise<unknown[][]> =>
    Promise.all([copied, streamed, held].map((owner) => readValues(rig, shard, owner)))
  const values = await read('a')

  const { status, error, rowsVerified } = await rig.mover().run(id)
  await rig.move({ buckets: [3], to: 'b', method: 'held' })

  assert.deepEqual([status, error, rowsVerified], ['completed', undefined, 10])
  assert.deepEqual(await read('b'), values)
  assert.deepEqual(await read('a'), [[], [], []])
})

test('no table of the application is read while requests are paused', async () => {
  await using rig = await openOnServers(2)
  await rig.deposit(rig.ownerIn(1))
  await rig.call('remind', { owner: rig.ownerIn(1) })
  const { id } = await rig.start({ buckets: [1], to: 'b' })
  let log = ''

  await rig.mover((sent) => void (log += sent)).run(id)

  const paused = log.slice(log.indexOf(`set phase = 'sealed'`), log.indexOf('shard_route as route'))
  assert.match(paused, /handed-over/)
  // A parameter can name the service, which is also called `wallets`.
  const texts = paused.match(/"text":"(?:[^"\\]|\\.)*"/g) ?? []
  assert.ok(texts.length > 10)
  assert.doesNotMatch(texts.join(), /\b(wallets|entries|sha256)\b/)
  assert.equal((await rig.column('b', 'select id from hf.outbox where due_at > now()')).length, 1)
})

test('a transaction that is open at the cut-over is included', async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)
  const { id } = await rig.start({ buckets: [1], to: 'b' })
  await rig.runAndKill(id, (sent) => sent.includes('"cut-over"'))
  const waiting = `select from pg_locks where locktype = 'advisory' and not granted`

  const { moved } = await whileOpen(rig.shard('a'), LONG, async (tx) => {
    await tx.script('select hf.enter_bucket(1); update wallets set balance = 50')
    const running = rig.mover().run(id)
    await eventually(async () => (await rig.column('a', waiting)).length > 0)
    return { moved: running }
  })

  assert.equal((await moved).status, 'completed')
  assert.equal(await rig.call('balance', { owner }), 50)
})

test('a move is reverted before the seal if it lags, differs, is migrated or cannot be applied', async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)

  const lagging = await copyOnly(rig, { maxCatchUpMs: 300 })
  const { reverted } = await whileOpen(rig.shard('b'), LONG, async (tx) => {
    await tx.script('lock table wallets in exclusive mode')
    await rig.deposit(owner)
    const running = assertReverts(rig, lagging, /did not catch up/)
    await eventually(async () => (await rig.mover().get(lagging.id)).step === 'undo')
    return { reverted: running }
  })
  await reverted

  const damaged = await copyOnly(rig)
  await rig.force('b', 'update wallets set balance = 7')
  await assertReverts(rig, damaged, /the copy of public.wallets differs/)

  const conflicting = await copyOnly(rig)
  await rig.script('b', 'alter table wallets add constraint small check (balance < 3)')
  await rig.deposit(owner)
  await assertReverts(
    rig,
    conflicting,
    /replication stopped with an error.*violates check constraint "small"/,
  )
  await rig.script('b', 'alter table wallets drop constraint small')

  const failedOver = await copyOnly(rig)
  await rig.column('b', `update hf.move_part set server_start = '0'`)
  await assertReverts(rig, failedOver, /shard 'b' restarted or failed over/)

  const migrated = await copyOnly(rig)
  for (const shard of ['a', 'b'])
    await rig.script(
      shard,
      `alter table wallets add note text; insert into hf.migration values ('service', 2, 'note', '')`,
    )
  await rig.deposit(owner)
  await assertReverts(rig, migrated, /was migrated during the move/)

  assert.deepEqual(await rig.column('a', 'select distinct epochs from hf.move_part'), [null])
  await rig.assertIntact()
})

test('confirmation-reads-the-seal-marker: the target does not confirm changes that it has lost in a crash', async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)
  const { id } = await rig.start({ buckets: [1], to: 'b' })
  let isSealed = false
  let hasCrashed = false
  const lastMarker = (shard: string): Promise<unknown[]> =>
    rig.column(shard, 'select number from hf.move_marker')
  // Replication commits asynchronously, so crash recovery can undo what the mover has already seen.
  const mover = rig.mover(async (sent) => {
    if (sent.includes(`set phase = 'sealed'`)) {
      isSealed = true
      await eventually(async () => String(await lastMarker('a')) === String(await lastMarker('b')))
    } else if (isSealed && !hasCrashed && sent.includes('from hf.move_marker')) {
      hasCrashed = true
      await rig.script(
        'b',
        `${SKIP_FENCE}; delete from entries; update hf.move_marker set number = number - 1`,
      )
    }
  })

  const { error } = await mover.run(id)

  await rig.assertIntact()
  assert.match(error ?? '', /shard 'b' has lost replicated changes/)
})

test('shards-tear-down-independently: a revert drops the slot even if the target is unreachable', async () => {
  await using rig = await openOnServers(2)
  await rig.deposit(rig.ownerIn(1))
  const { id } = await copyOnly(rig)
  const stop = new AbortController()
  const cut = rig.mover((sent, shard) => {
    if (sent.includes('drop publication')) stop.abort()
    if (shard === 'b') throw unreachable()
  })

  await cut.revert(id)
  assert.equal((await cut.run(id, { signal: stop.signal })).status, 'reverting')

  const slots = 'select from pg_replication_slots where database = current_database()'
  assert.deepEqual(await rig.column('a', slots), [])
  assert.equal((await rig.mover().run(id)).status, 'reverted')
  await rig.assertIntact()
})

test('a revert during the initial copy leaves no slot behind', async () => {
  await using rig = await openOnServers(2)
  await rig.deposit(rig.ownerIn(1))
  const { id } = await rig.start({ buckets: [1], to: 'b' })
  await rig.runAndKill(id, (sent) => sent.includes('create subscription'))
  const copying = `select from pg_stat_activity
    where datname = current_database() and backend_type like 'logical%' and wait_event = 'transactionid'`

  // The copy of `wallets` waits for this uncommitted row.
  const { moved } = await whileOpen(rig.shard('b'), LONG, async (tx) => {
    await tx.query(SKIP_FENCE)
    await tx.query('insert into wallets values ($1, 0)', [rig.ownerIn(1)])
    const running = rig.mover().run(id)
    await eventually(async () => (await rig.column('b', copying)).length > 0)
    await rig.mover().revert(id)
    return { moved: await running }
  })

  assert.equal(moved.status, 'reverted')
  await rig.assertIntact()
})

test('publications-need-replica-identity: a table whose updates a publication would break is refused', async () => {
  const sql = 'create table keys (id uuid primary key, owner text not null)'
  await using rig = await openOnServers(2, { tables: ['keys'], sql })
  const request = { buckets: [1], to: 'b' }
  await assert.rejects(rig.start(request), /replica identity of public.keys lacks owner/)

  for (const shard of ['a', 'b']) await rig.script(shard, 'alter table keys replica identity full')
  const move = await rig.start(request)
  await rig.script('a', 'alter table keys replica identity default')

  await assertReverts(rig, move, /replica identity/)
  await rig.assertIntact()
})

test('the documented role can move tables with row-level security, and a lesser one is refused', async () => {
  const sql = `alter table wallets enable row level security, force row level security`
  await using rig = await openOnServers(2, { sql })
  await rig.deposit(rig.ownerIn(1))
  const onBoth = (text: string): Promise<unknown> =>
    Promise.all(['a', 'b'].map((shard) => rig.script(shard, text)))
  await onBoth(`
    create role migrator; create role mover login password 'secret' in role migrator;
    grant usage on schema hf to migrator;
    do $$ declare name text; begin
      execute format('grant create on database %I to mover', current_database());
      for name in select oid::regclass from pg_class where relkind = 'r' and relnamespace::regnamespace::text in ('hf', 'public') loop
        execute format('alter table %s owner to migrator', name);
      end loop;
    end $$;
    grant usage on all sequences in schema hf to migrator`)
  await using stack = new AsyncDisposableStack()
  const shards = rig.moverShards().map(({ name, replicationUrl = '' }) => {
    const pool = stack.use(connect(replicationUrl.replace('postgres:test', 'mover:secret')))
    const database = openDatabase({ ...pool, isServer: true }, rig.world)
    return { name, database, replicationUrl: pool.url }
  })
  const mover = createMover({ service: rig.declared.wallets, world: rig.world, shards })
  const request = { buckets: [1], to: 'b', maxPauseMs: 40_000 }
  await assert.rejects(mover.start(request), /row-level security hides rows of public.wallets/)

  await onBoth('alter role mover bypassrls')
  const held = await mover.run((await mover.start(request)).id)
  assert.deepEqual([held.method, held.status, held.error], ['held', 'completed', undefined])

  const [hasRole] = await rig.column('a', `select to_regrole('pg_create_subscription') is not null`)
  await onBoth(
    `alter role mover replication; ${hasRole === true ? 'grant pg_create_subscription to mover' : 'alter role mover superuser'}`,
  )
  const back = await mover.run((await mover.start({ ...request, to: 'a' })).id)
  assert.deepEqual([back.method, back.status, back.error], ['logical', 'completed', undefined])
  await rig.assertIntact()
})
