/**
 * Services continue on a database that was restored from a dump, recovered to a point in time or
 * moved, and refuse one that is only partly restored (docs/library/backup-and-restore.md).
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { symlink } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { releaseWork } from '../../../src/cli/held-work.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { repairRestore, restoreStatus } from '../../../src/core/db/restore.ts'
import { findServer, postgresServers, requireServer } from '../../../tools/test/servers.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startCandidate } from '../../support/leaders/rig.ts'
import { runCli } from '../../support/command-line.ts'
import { column, numbered, open, script } from '../../support/migrating.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { createServers } from '../../support/postgres-servers.ts'
import { Deployment, release } from '../../support/releases.ts'
import { project } from '../../support/sim-project.ts'

const SHOP = release('placed')
const run = promisify(execFile)

/** Copies a database to one on this process's server, with the tools of that server's version. */
async function dumpAndRestore(from: string, to: string, ...flags: string[]): Promise<void> {
  const pipeline = `"$0/pg_dump" -Fc "$1" | "$0/pg_restore" -1 -d "$2" ${flags.join(' ')}`
  await run('sh', ['-c', pipeline, dirname(requireServer(...postgresServers())), from, to])
}

/** Leaves the events 1 and 2 in the outbox of `orders`. */
async function leaveBacklog(orders: string, ledger: string): Promise<void> {
  await using before = new Deployment({ orders, ledger })
  await (await before.start('orders', SHOP)).drain()
  await before.emit(SHOP, 'placed', 1)
  await before.emit(SHOP, 'placed', 2)
}

/** Runs both services, emits one event, and returns all that `ledger` has consumed. */
async function emitAndDeliver(orders: string, ledger: string, n: number) {
  await using deployment = new Deployment({ orders, ledger })
  await deployment.start('orders', SHOP)
  await deployment.emit(SHOP, 'placed', n)
  await deployment.start('ledger', SHOP)
  await deployment.drained()
  return await deployment.seen()
}

async function releaseCopy(url: string): Promise<void> {
  await using database = open(connectPostgres({ url }))
  await repairRestore(database, { finish: async (tx) => void (await releaseWork(tx)) })
}

async function leaderToken(database: string): Promise<bigint> {
  await using candidate = await startCandidate({ database })
  return (await candidate.term(1)).token
}

async function statusOf(url: string): Promise<string> {
  await using database = open(connectPostgres({ url }))
  return (await restoreStatus(database)).state
}

/** Tokens count seconds, and a real restore takes longer than these. */
async function waitUntilClockPasses(token: bigint): Promise<void> {
  const epochMs = Date.UTC(2025, 0) + (Number(token >> 32n) + 1) * 1_000
  await eventually(() => Date.now() > epochMs, 'the clock passes the token')
}

test('after a dump is restored into another cluster, no event is repeated or dropped', async () => {
  // With both versions installed, this is also an upgrade from 14 to 18.
  await using servers = await createServers(findServer('postgresql-14'))
  await servers.initialize('old', 'trust')
  const [original, restored, ledger] = [
    await servers.start('old'),
    await freshPostgresUrl(),
    await freshPostgresUrl(),
  ]
  await leaveBacklog(original, ledger)
  await dumpAndRestore(original, restored)
  assert.deepEqual(await emitAndDeliver(original, ledger, 3), [1, 2, 3])
  const lostToken = await leaderToken(original)
  await waitUntilClockPasses(lostToken)
  assert.deepEqual([await statusOf(original), await statusOf(restored)], ['original', 'restored'])

  await releaseCopy(restored)
  // Event 4 gets the sequence number that event 3 had.
  assert.deepEqual(await emitAndDeliver(restored, ledger, 4), [1, 2, 3, 4])
  assert.ok((await leaderToken(restored)) > lostToken)
  assert.equal(await statusOf(restored), 'repaired')
})

test('after each point-in-time recovery, events are delivered once and tokens are new', async () => {
  await using servers = await createServers()
  await servers.initialize('live', 'trust')
  await servers.configure('live', `wal_keep_size = '256MB'`)
  const [live, ledger] = [await servers.start('live'), await freshPostgresUrl()]
  await servers.shell(`pg_basebackup -d ${live} -D backup -c fast --no-sync`)
  await leaveBacklog(live, ledger)
  await queryOnce(live, `select pg_create_restore_point('good')`)
  await emitAndDeliver(live, ledger, 3)
  const lostToken = await leaderToken(live)
  await servers.stop('live')
  await servers.configure(
    'backup',
    `restore_command = 'cp ../live/pg_wal/%f %p'
     recovery_target_name = 'good'
     recovery_target_action = promote`,
  )
  const recover = async (name: string): Promise<string> => {
    await servers.shell(`cp -Rp backup ${name} && touch ${name}/recovery.signal`)
    return servers.start(name)
  }

  const first = await recover('first')
  assert.deepEqual(await emitAndDeliver(first, ledger, 4), [1, 2, 3, 4])
  const firstToken = await leaderToken(first)
  await waitUntilClockPasses(firstToken)
  // This recovery does not know about the first, and chooses the same timeline.
  const second = await recover('second')

  assert.deepEqual(await emitAndDeliver(second, ledger, 5), [1, 2, 3, 4, 5])
  assert.ok(firstToken > lostToken)
  assert.ok((await leaderToken(second)) > firstToken)
})

test('a disk snapshot that is restored while no instance runs does not repeat a token', async () => {
  await using servers = await createServers()
  await servers.initialize('live', 'trust')
  await leaderToken(await servers.start('live'))
  await servers.stop('live')
  await servers.shell('cp -Rp live snapshot')
  const lostToken = await leaderToken(await servers.start('live'))
  await waitUntilClockPasses(lostToken)

  assert.ok((await leaderToken(await servers.start('snapshot'))) > lostToken)
})

test('new-rows-follow-restored-ones: after a move that did not copy the sequence, events keep their order', async () => {
  const [original, moved, ledger] = [
    await freshPostgresUrl(),
    await freshPostgresUrl(),
    await freshPostgresUrl(),
  ]
  await leaveBacklog(original, ledger)
  await dumpAndRestore(original, moved)
  // Logical replication leaves a sequence at its start.
  await queryOnce(moved, 'alter sequence hf.seq restart')
  {
    await using deployment = new Deployment({ orders: moved, ledger })
    const restricted = await deployment.restrictedRole('moved_service')
    await assert.rejects(deployment.start('orders', SHOP, restricted), {
      code: 'HF_DB_RESTORE_INCOMPLETE',
      fix: /holdfast restored --yes/,
    })
  }
  await releaseCopy(moved)

  assert.deepEqual(await emitAndDeliver(moved, ledger, 3), [1, 2, 3])
})

for (const flags of [['--section=pre-data'], ['--section=pre-data', '--section=data']]) {
  test(`incomplete-restore-is-refused: a service refuses a database that was restored with ${flags.join(' ')}`, async () => {
    const [original, partial] = [await freshPostgresUrl(), await freshPostgresUrl()]
    await leaveBacklog(original, original)
    await dumpAndRestore(original, partial, ...flags)
    await using deployment = new Deployment({ orders: partial, ledger: partial })

    await assert.rejects(deployment.start('orders', SHOP), { code: 'HF_DB_RESTORE_INCOMPLETE' })
    assert.equal(await statusOf(partial), 'incomplete')
  })
}

test('the commands adopt an existing schema, and skip the IDs that a restore lost', async (t) => {
  const TABLE = 'create table orders (id bigint generated always as identity)'
  const files = await project(t, {
    'db/0001_change.sql': TABLE,
    'system.ts': `
      import { contract, service, sql, system } from 'holdfast/services'
      const db = sql({ migrations: new URL('./db/', import.meta.url) })
      export const shop = system('shop', { services: [service(contract('orders', {}), db, { handlers: {} })] })`,
  })
  await symlink(resolve('node_modules'), files.url('node_modules'))
  const url = await freshPostgresUrl()
  await using database = open(connectPostgres({ url }))
  await script(database, `${TABLE}; insert into orders default values`)
  const holdfast = async (command: string, ...args: string[]): Promise<string> => {
    const all = [command, fileURLToPath(files.url('./')), '--service', 'orders', ...args]
    const { code, out, errors } = await runCli(all, { DATABASE_URL_ORDERS: url })
    assert.equal(code, 0, errors)
    return out
  }
  const nextId = () => column(database, 'insert into orders default values returning id::int')

  await holdfast('migrate', '--dry-run')
  assert.deepEqual(await column(database, `select to_regnamespace('hf')`), [null])
  await assert.rejects(migrate(database, numbered(TABLE)), { fix: /--baseline 0001_change\.sql/ })
  assert.match(await holdfast('migrate', '--baseline', '0001_change.sql'), /without running: 0001/)
  assert.match(await holdfast('restored', '--skip-ids', '1000'), /Nothing was changed/)
  assert.deepEqual(await nextId(), [2])
  assert.match(await holdfast('restored', '--skip-ids', '1000', '--yes'), /repaired at/)
  assert.deepEqual(await nextId(), [1003])
  await script(database, 'alter table orders alter id restart with 50000')
  await repairRestore(database, { skipIds: 1000 })
  assert.deepEqual(await nextId(), [51_001], 'a restarted sequence must not go back to its start')
})
