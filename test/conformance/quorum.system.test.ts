/**
 * Tests quorum durability on a primary with a real standby. The role has no special privileges, and its
 * defaults turn off both synchronous commits and the warning about a canceled wait.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { createLeaseStore } from '../../src/core/db/leases/lease.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDurableDatabase } from '../../src/extensions/quorum/quorum-database.ts'
import { currentTransaction } from '../../src/core/db/transaction-context.ts'
import { takeQuota } from '../../src/core/db/rate-limit-store.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { runOnce } from '../../src/core/transaction/external-transaction.ts'
import { deleteAndFetch } from '../../src/core/events/outbox/reader.ts'
import { poll } from '../../src/core/queue/poll.ts'
import { JOB_TABLE } from '../../src/core/jobs/worker.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { eventually } from '../support/eventually.ts'
import { startPgBouncer } from '../support/pgbouncer.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'
import { countWaiting, setStandbyNames, untilReplicating, WAITING } from '../support/replication.ts'
import { ALL_FEATURES } from '../support/all-features.ts'

const POOL_SIZE = 5
const LONG = { timeoutMs: 60_000 }
const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

const cluster = await startCluster()
after(() => cluster[Symbol.asyncDispose]())
const { primary, standby } = cluster
await queryOnce(
  primary.url,
  `create role app login; create schema app authorization app; create schema hf_app authorization app;
   alter role app set synchronous_commit = off; alter role app set client_min_messages = error`,
)
const appUrl = primary.url.replace('postgres@', 'app@')

function open(
  url = appUrl,
  durability: 'quorum' | 'server' = 'quorum',
): Database & AsyncDisposable {
  const connections = connectPostgres({ url, poolSize: POOL_SIZE })
  const database = openDurableDatabase(connections, world, { durability })
  return Object.assign(database, { [Symbol.asyncDispose]: () => database.close() })
}

{
  await using database = open(appUrl, 'server')
  await migrate(
    database,
    [{ number: 1, name: 'item', sql: 'create table item (id text unique)' }],
    ALL_FEATURES,
  )
}

/** Returns 'acknowledged', or the code and effect of the error. */
function outcomeOf(work: Promise<unknown> | undefined): Promise<string> {
  return Promise.resolve(work).then(
    () => 'acknowledged',
    (error: unknown) => (isHoldfastError(error) ? `${error.code} ${error.effect}` : String(error)),
  )
}

const insert = (database: Database, id: string): Promise<unknown> =>
  database.transaction(LONG, (tx) =>
    tx.query('insert into item values ($1) on conflict do nothing', [id]),
  )

const fetchEvents = (database: Database) =>
  deleteAndFetch(database, { edge: 'a>b', partitions: [0] }, { limit: 9, delivered: [] })

const untilAcknowledged = (write: () => Promise<unknown>): Promise<void> =>
  eventually(async () => (await outcomeOf(write())) === 'acknowledged', 'a write succeeds')

/** Stops the standby until the result is disposed of. */
async function loseStandby(): Promise<AsyncDisposable> {
  await untilReplicating(primary.url)
  await standby.crash()
  return {
    async [Symbol.asyncDispose]() {
      await setStandbyNames(primary.url, 'ANY 1 (*)')
      await standby.start()
      await untilReplicating(primary.url)
    },
  }
}

const untilWaiting = (): Promise<void> =>
  eventually(async () => (await countWaiting(primary.url)) > 0, 'a commit waits')

async function assertBoundedWithoutQuorum(url: string, prefix: string): Promise<void> {
  await using database = open(url)
  const write = (index: number) => outcomeOf(insert(database, `${prefix} ${index}`))
  const writeMany = (from: number) =>
    Promise.all(Array.from({ length: 40 }, (_, index) => write(from + index)))
  await untilAcknowledged(() => insert(database, prefix))
  {
    await using _ = await loseStandby()

    const first = await writeMany(0)
    const later = await writeMany(100)
    const { rows } = await database.transaction({ ...LONG, readOnly: true }, (tx) =>
      tx.query(`select id from item where id like $1 || '%'`, [prefix]),
    )
    const quota = await takeQuota(database, { caller: prefix, perSecond: 1, burst: 1 }, 60_000)

    assert.ok(!first.includes('acknowledged'))
    assert.deepEqual(new Set(later), new Set(['HF_DB_NO_QUORUM none']))
    assert.deepEqual(rows, [{ id: prefix }], 'reads work, and see no unreplicated row')
    assert.equal(quota, 0)
    const waiting = await countWaiting(primary.url)
    assert.ok(waiting >= 1 && waiting <= POOL_SIZE, `${waiting} backends wait`)
  }
  await untilAcknowledged(() => insert(database, `${prefix} again`))
}

const addressOf = (database: Database) =>
  database.transaction(LONG, async () => currentTransaction()?.address)

test('a transaction knows its database, so that a write to another one is not refused', async () => {
  await using gated = open()
  await using plain = open(appUrl, 'server')

  assert.equal(await addressOf(gated), (await addressOf(plain)) ?? assert.fail())
})

test('closing-abandons-writes, overdue-commits-keep-gate-closed: without a quorum, writes fail, reads continue and waiting backends are bounded', () =>
  assertBoundedWithoutQuorum(appUrl, 'direct'))

test('the same holds behind PgBouncer in transaction mode', async () => {
  const url = appUrl.replace('app@', 'app:unused@')
  await using pooler = await startPgBouncer([url], 'transaction')

  await assertBoundedWithoutQuorum(pooler.through(url), 'pooled')
})

test("a statement runs in read committed, whatever the session's default is", async () => {
  await using database = open(`${appUrl}?options=-cdefault_transaction_isolation%3Dserializable`)
  const text = `insert into item values ('level') returning current_setting('transaction_isolation') as level`

  assert.deepEqual((await database.query(text, [], LONG)).rows, [{ level: 'read committed' }])
})

async function start(): Promise<string> {
  await using database = open()
  return await outcomeOf(database.verifyQuorum?.())
}

test('startup fails while the standby is down, and restarts add no waiting backends', async () => {
  await using _ = await loseStandby()

  const outcomes = [await start(), await start(), await start()]

  assert.ok(!outcomes.includes('acknowledged'))
  assert.equal(outcomes.at(-1), 'HF_DB_NO_QUORUM none')
  assert.equal(await countWaiting(primary.url), 1)
})

test('commits-are-checked-for-quorum: a canceled wait is not acknowledged, whatever the role and the handler set', async () => {
  await using database = open()
  await using _ = await loseStandby()
  const outcome = outcomeOf(
    database.transaction(LONG, async (tx) => {
      await tx.query('set local synchronous_commit = local')
      await tx.query(`insert into item values ('canceled')`)
    }),
  )
  await untilWaiting()

  await queryOnce(primary.url, `select pg_cancel_backend(pid) ${WAITING}`)

  assert.equal(await outcome, 'HF_DB_COMMIT_UNKNOWN unknown')
})

test('commits-are-checked-for-quorum: a commit that is released by emptying synchronous_standby_names is not acknowledged', async () => {
  await using database = open()
  await using _ = await loseStandby()
  const released = outcomeOf(insert(database, 'released'))
  await untilWaiting()

  await setStandbyNames(primary.url, '')
  await using other = open()
  const rejected = await outcomeOf(insert(other, 'rejected'))

  assert.equal(await released, 'HF_DB_COMMIT_UNKNOWN unknown')
  assert.equal(rejected, 'HF_DB_NO_QUORUM none')
  assert.deepEqual(await queryOnce(appUrl, `select from item where id = 'rejected'`), [])
})

/** Every path that acts on an earlier commit without having to change anything itself. */
const PATHS: Record<string, (database: Database) => Promise<unknown>> = {
  'a write that changes nothing': (database) => insert(database, 'local'),
  'a transaction that has an ID but wrote no WAL': (database) =>
    database.transaction(LONG, (tx) => tx.query('select pg_current_xact_id()')),
  'a duplicate': (database) =>
    database.transaction(LONG, (tx) => runOnce(tx, 'key', async () => 1)),
  'the relay': fetchEvents,
  'a worker': (database) =>
    poll(database, JOB_TABLE, {
      queues: [{ name: 'booking', version: 1 }],
      fromMs: -Infinity,
      worker: 'me',
      running: [],
      mayTakeOver: true,
    }),
  'a lease': (database) =>
    createLeaseStore({ database, clock: nodeClock, holder: 'a', ttlMs: 600_000 }).acquire(['lead']),
}

async function acknowledgedPaths(durability: 'quorum' | 'server'): Promise<readonly string[]> {
  const results = Object.entries(PATHS).map(async ([name, run]) => {
    await using database = open(appUrl, durability)
    return (await outcomeOf(run(database))) === 'acknowledged' ? [name] : []
  })
  return (await Promise.all(results)).flat()
}

test('writes-need-the-quorum: nothing acts on commits that only a restarted primary has', async () => {
  {
    await using _ = await loseStandby()
    await queryOnce(
      appUrl,
      `insert into hf_app.outbox (edge, partition, id, payload) values ('a>b', 0, 'e', '{}')`,
    )
    const unprotected = await acknowledgedPaths('server')
    await queryOnce(primary.url, 'checkpoint')
    await primary.crash()
    await primary.start()

    const whileWaiting = await acknowledgedPaths('quorum')
    await setStandbyNames(primary.url, '')
    const whileUnconfigured = await acknowledgedPaths('quorum')

    assert.deepEqual(unprotected, Object.keys(PATHS))
    assert.deepEqual(whileWaiting, [])
    assert.deepEqual(whileUnconfigured, [])
  }
  await eventually(async () => (await acknowledgedPaths('quorum')).length === 6, 'all succeed')
})

test('the relay drops an event that the database no longer has when it waits for the standby', async () => {
  await using database = open(appUrl, 'server')
  const failingOver: Database = {
    exclusive: false,
    queryAll: (statements) => database.queryAll(statements, LONG),
    transaction: (options, work) => database.transaction(options, work),
    close: () => database.close(),
    // The new primary has reused the row's number for another event.
    async query(text, params) {
      await database.query(`update hf.outbox set id = 'other'`, [], LONG)
      return database.query(text, params, LONG)
    },
  }

  assert.equal((await fetchEvents(database)).messages.length, 1)
  assert.deepEqual((await fetchEvents(failingOver)).messages, [])
})
