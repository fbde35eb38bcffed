/**
 * Tests that the check refuses the moves whose copy would fail.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { eventually } from '../../../support/eventually.ts'
import { startPgBouncer } from '../../../support/pgbouncer.ts'
import { setStandbyNames } from '../../../support/replication.ts'
import { type MoveRig } from './rig.ts'
import { openOnServers } from './servers.ts'

const REQUEST = { buckets: [1], to: 'b' }
const SYNC_WORKERS = 'max_sync_workers_per_subscription'

async function problemsOf(rig: MoveRig, options: object = {}): Promise<string> {
  return (await rig.mover().check({ ...REQUEST, ...options })).problems.join('; ')
}

async function onBoth(rig: MoveRig, text: string): Promise<void> {
  for (const shard of ['a', 'b']) await rig.script(shard, text)
}

test('moving rows that violate a NOT VALID constraint of a table or a domain are refused', async () => {
  const sql = `create domain amount as int; alter table wallets add credit amount default 0`
  await using rig = await openOnServers(2, { sql })
  await rig.deposit(rig.ownerIn(1))

  await onBoth(rig, 'alter table wallets add constraint large check (balance > 5) not valid')
  for (const method of ['logical', 'held'])
    assert.match(await problemsOf(rig, { method }), /public.wallets violate the constraint large/)
  assert.equal(await problemsOf(rig, { buckets: [2] }), '')

  await onBoth(rig, 'alter table wallets drop constraint large')
  await onBoth(rig, 'alter domain amount add constraint positive check (value > 0) not valid')
  assert.match(await problemsOf(rig), /violates check constraint "positive"/)
})

test('a function that needs the search_path is refused for logical replication', async () => {
  const sql = `
    create function twice(int) returns int immutable language sql as 'select 2 * $1';
    create function scaled(int) returns int immutable language plpgsql as 'begin return twice($1); end'`
  await using rig = await openOnServers(2, { sql })
  await rig.deposit(rig.ownerIn(1))

  for (const [use, undo] of [
    [
      'alter table wallets add constraint x check (scaled(balance) > 0)',
      'alter table wallets drop constraint x',
    ],
    [
      'alter table wallets add x int generated always as (scaled(balance)) stored',
      'alter table wallets drop x',
    ],
  ] as const) {
    await onBoth(rig, use)
    assert.match(await problemsOf(rig), /public.wallets .*function twice\(integer\) does not exist/)
    assert.equal(await problemsOf(rig, { method: 'held' }), '')
    await onBoth(rig, undo)
  }

  await onBoth(rig, 'alter table wallets add check (scaled(balance) > 0)')
  await onBoth(rig, 'alter function scaled set search_path = public')
  await rig.move(REQUEST)
})

test('a statement_timeout is refused unless the role of the replication URL is exempt', async () => {
  await using rig = await openOnServers(2)
  const [database] = await rig.column('a', 'select current_database()::text')

  await rig.script('a', `alter database ${String(database)} set statement_timeout = '30s'`)
  assert.match(await problemsOf(rig), /shard 'a' has a statement_timeout of 30s/)
  assert.equal(await problemsOf(rig, { method: 'held' }), '')

  await rig.script(
    'a',
    `alter role postgres in database ${String(database)} set statement_timeout = 0`,
  )
  assert.equal(await problemsOf(rig), '')
})

test('duplicates across shards are refused, as the unique index compares them', async () => {
  const sql = `
    create table users (owner text primary key, email text, is_active boolean);
    create unique index one_email on users (lower(email)) where is_active`
  await using rig = await openOnServers(2, { tables: ['users'], sql })
  await rig.move({ buckets: [2], to: 'b', method: 'held' })
  await rig.column('a', `insert into users values ($1, 'Ada@x', true)`, [rig.ownerIn(1)])
  await rig.column('b', `insert into users values ($1, 'ada@X', true)`, [rig.ownerIn(2)])

  assert.match(await problemsOf(rig), /public.users have the same \(lower\(email\)\).*one_email/)

  await rig.script('b', 'update users set is_active = false')
  await rig.move(REQUEST)
})

test("a pooler's URL is refused, and no message shows a password", async () => {
  await using rig = await openOnServers(2)
  const [a = assert.fail(), b = assert.fail()] = rig.moverShards()
  const { replicationUrl: url = '' } = a
  await using pooler = await startPgBouncer([url], 'transaction')
  const problemsWith = async (replicationUrl: string): Promise<string> => {
    const shards = [{ ...a, replicationUrl }, b]
    const mover = createMover({ service: rig.declared.wallets, world: rig.world, shards })
    return (await mover.check(REQUEST)).problems.join('; ')
  }

  assert.match(await problemsWith(pooler.through(url)), /cannot subscribe.*not through a pooler/)
  const invalid = await problemsWith(url.replace(':test@', ':secret%zz@'))
  assert.match(invalid, /the replication URL is invalid/)
  assert.doesNotMatch(invalid, /secret/)
  assert.equal(await problemsWith(url), '')
  await rig.assertIntact()
})

test("a copy that fails after the check shows PostgreSQL's error", async () => {
  const sql = `create function reject() returns boolean language plpgsql as $$
    begin raise exception 'no wallets today'; end $$`
  await using rig = await openOnServers(2, { sql })
  await rig.deposit(rig.ownerIn(1))

  for (const method of ['logical', 'held'] as const) {
    const { id } = await rig.start({ ...REQUEST, method })
    await rig.script('b', 'alter table wallets add constraint x check (reject())')
    const { status, error } = await rig.mover().run(id)
    await rig.script('b', 'alter table wallets drop constraint x')

    assert.match(`${status} ${error}`, /^reverted .*no wallets today/)
  }
  await rig.assertIntact()
})

test('rows for which the target has no partition are refused', async () => {
  const sql = `
    create table bills (owner text, year int, primary key (owner, year)) partition by range (year);
    create table bills_new partition of bills for values from (2020) to (2030) partition by hash (owner);
    create table bills_new_0 partition of bills_new for values with (modulus 1, remainder 0)`
  await using rig = await openOnServers(2, { tables: ['bills'], sql })
  await rig.script('a', 'create table bills_old partition of bills for values from (0) to (2020)')
  await rig.column('a', 'insert into bills values ($1, 2019), ($1, 2021)', [rig.ownerIn(1)])

  assert.match(await problemsOf(rig), /shard 'b' has no partition for rows of public.bills/)
  assert.equal(await problemsOf(rig, { buckets: [2] }), '')

  await rig.script('b', 'create table bills_rest partition of bills default')
  await rig.move(REQUEST)
})

test('rows that reference another bucket are refused', async () => {
  const sql = 'alter table wallets add referrer text references wallets'
  await using rig = await openOnServers(2, { sql })
  for (const bucket of [1, 2]) await rig.deposit(rig.ownerIn(bucket))
  await rig.column('a', 'update wallets set referrer = $1', [rig.ownerIn(2)])

  for (const buckets of [[1], [2]])
    assert.match(await problemsOf(rig, { buckets }), /public.wallets in another bucket/)
  assert.equal(await problemsOf(rig, { buckets: [1, 2] }), '')
})

test('a replication role that cannot read every row is refused, and explains a failed copy', async () => {
  const sql = 'alter table wallets enable row level security'
  await using rig = await openOnServers(2, { sql })
  await rig.script('a', `create role reader login replication password 'secret'`)
  const [a = assert.fail(), b = assert.fail()] = rig.moverShards()
  const replicationUrl = a.replicationUrl?.replace('postgres:test', 'reader:secret')
  const shards = [{ ...a, replicationUrl }, b]
  const mover = createMover({ service: rig.declared.wallets, world: rig.world, shards })

  await assert.rejects(mover.start(REQUEST), /"reader".* needs SELECT on .*public.entries/)
  await rig.script('a', 'grant pg_read_all_data to reader')
  await assert.rejects(mover.start(REQUEST), /"reader".* needs BYPASSRLS .*public.wallets/)
  await rig.script('a', 'alter role reader bypassrls')
  const { id } = await mover.start(REQUEST)
  await rig.script('a', 'revoke pg_read_all_data from reader')

  assert.match((await mover.run(id)).error ?? '', /replication stopped.*"reader".* needs SELECT/)
})

test('a target without a worker for the copy is refused, and does not make a move wait forever', async () => {
  await using rig = await openOnServers(2)
  const { id } = await rig.start(REQUEST)
  const configure = async (change: string, expected: string): Promise<void> => {
    await rig.shard('b').runStandalone?.(`alter system ${change}`, { timeoutMs: 60_000 })
    await rig.column('b', 'select pg_reload_conf()')
    await eventually(async () => (await rig.column('b', `show ${SYNC_WORKERS}`))[0] === expected)
  }
  await using stack = new AsyncDisposableStack()
  stack.defer(() => configure(`reset ${SYNC_WORKERS}`, '2'))
  await configure(`set ${SYNC_WORKERS} = 0`, '0')
  let skippedMs = 0
  const { clock } = rig.world
  const world = {
    ...rig.world,
    clock: { wallMs: () => clock.wallMs(), monotonicMs: () => clock.monotonicMs() + skippedMs },
  }
  // Each poll of the subscription takes 5 seconds of the mover's time.
  const shards = rig.moverShards((sent) => {
    if (sent.includes('pg_subscription_rel')) skippedMs += 5_000
  })

  const { status, error } = await createMover({ service: rig.declared.wallets, world, shards }).run(
    id,
  )

  assert.match(`${status} ${error}`, /^reverted .*max_sync_workers_per_subscription/)
  assert.match(await problemsOf(rig, { method: 'logical' }), /max_sync_workers_per_subscription/)
  assert.equal((await rig.mover().check(REQUEST)).method, 'held')
})

test('logical replication is not used if it would count as a synchronous standby', async () => {
  await using rig = await openOnServers(2)
  const url = rig.moverShards()[0]?.replicationUrl ?? assert.fail()
  await using stack = new AsyncDisposableStack()
  stack.defer(() => setStandbyNames(url, ''))

  await setStandbyNames(url, 'ANY 1 (*)')
  assert.match(await problemsOf(rig, { method: 'logical' }), /names instead of \*/)
  assert.equal((await rig.mover().check(REQUEST)).method, 'held')

  await setStandbyNames(url, 'ANY 1 (one, two)')
  assert.equal((await rig.mover().check(REQUEST)).method, 'logical')
})
