/**
 * A migration can contain statements that PostgreSQL refuses in a transaction. Tests cite the
 * invariants of `core/db/migrations/migration-steps.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import type { ConnectionPool } from '../../../../src/core/db/connection.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { engines, freshPostgresUrl } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { connect } from '../../../support/leaders/rig.ts'
import { column, numbered, open, script } from '../../../support/migrating.ts'
import { jobsWith } from '../upgrades/next-version.ts'
import { startPgBouncer } from '../../../support/pgbouncer.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

const TABLE = `create table orders (id text); insert into orders values ('a'), ('A');
  create table log (line text)`
const INDEX = 'create index concurrently orders_lower on orders (lower(id))'
const logged = (statement: string): string =>
  `insert into log values ('before');\n${statement};\ninsert into log values ('after')`

const indexes = (database: Database) =>
  column(
    database,
    `select indexrelid::regclass || ' ' || indisvalid from pg_index
     where indrelid = 'orders'::regclass order by 1`,
  )

async function assertAppliedOnce(database: Database, index = 'orders_lower'): Promise<void> {
  assert.deepEqual(await indexes(database), [`${index} true`])
  assert.deepEqual(await column(database, 'table log'), ['before', 'after'])
  assert.deepEqual(await column(database, 'select file from hf.migration_progress'), [])
}

function testOnEachEngine(name: string, check: (database: Database) => Promise<void>): void {
  for (const engine of engines) {
    test(`${engine.name}: ${name}`, async () => {
      await using fresh = await engine.fresh()
      await check(open(fresh))
    })
  }
}

testOnEachEngine('an index is built, rebuilt and dropped concurrently', async (database) => {
  const files = [TABLE, logged(INDEX), 'reindex index concurrently orders_lower; vacuum orders']

  await migrate(database, numbered(...files))
  await assertAppliedOnce(database)
  await migrate(database, numbered(...files, 'drop index concurrently orders_lower'))

  assert.deepEqual(await indexes(database), [])
})

testOnEachEngine(
  'transactional-steps-apply-once, completed-statements-are-immutable: a failed build is removed, and the file continues',
  async (database) => {
    const unique = logged(INDEX.replace('index', 'unique index'))

    await assert.rejects(migrate(database, numbered(TABLE, unique)), {
      code: 'HF_MIGRATION_FAILED',
      effect: 'unknown',
      message: /0002_change\.sql, line 2: .*23505/,
    })
    assert.deepEqual(await indexes(database), [])
    await assert.rejects(migrate(database, numbered(TABLE, unique.replace('before', 'edited'))), {
      code: 'HF_MIGRATION_CHANGED',
    })
    await migrate(database, numbered(TABLE, logged(INDEX.replace(' concurrently', ''))))

    await assertAppliedOnce(database)
  },
)

testOnEachEngine(
  'only-valid-indexes-are-complete: IF NOT EXISTS does not accept an invalid index',
  async (database) => {
    await migrate(database, numbered(TABLE))
    const unique = INDEX.replace('index', 'unique index')
    await assert.rejects(async () => database.runStandalone?.(unique, { timeoutMs: 60_000 }))
    assert.deepEqual(await indexes(database), ['orders_lower false'])

    const guarded = INDEX.replace('orders_lower on ', 'if not exists Orders_Lower on only public.')
    await migrate(database, numbered(TABLE, logged(guarded)))

    await assertAppliedOnce(database)
  },
)

testOnEachEngine("an existing index is not mistaken for the file's own", async (database) => {
  const files = numbered(`${TABLE}; create index orders_lower on orders (id)`, INDEX)

  await assert.rejects(migrate(database, files), { message: /already exists/ })
  await assert.rejects(migrate(database, files), { message: /already exists/ })
  assert.deepEqual(await indexes(database), ['orders_lower true'])
})

testOnEachEngine('a block that commits needs the directive', async (database) => {
  const block = `do $$ begin insert into log values ('batch'); commit; end $$`

  await assert.rejects(migrate(database, numbered(TABLE, block)), { fix: /no-transaction/ })
  await migrate(database, numbered(TABLE, `-- holdfast:no-transaction\n${logged(block)}`))

  assert.deepEqual(await column(database, 'table log'), ['before', 'batch', 'after'])
})

testOnEachEngine('a session setting is rejected before any step runs', async (database) => {
  const files = numbered(TABLE, logged(`set search_path = other; ${INDEX}`))

  await assert.rejects(migrate(database, files), { code: 'HF_MIGRATION_INVALID' })
  assert.deepEqual(await column(database, 'table log'), [])
})

/** Loses the connection, as a crash would, after the server has completed the index build. */
function crashingAfterBuild(connections: ConnectionPool): ConnectionPool {
  return {
    exclusive: connections.exclusive,
    close: async () => {},
    async acquire(waitMsMax) {
      const connection = await connections.acquire(waitMsMax)
      return {
        query: connection.query.bind(connection),
        release: connection.release.bind(connection),
        async script(text) {
          await connection.script(text)
          if (/concurrently/.test(text)) throw Object.assign(new Error(), { code: 'ECONNRESET' })
        },
      }
    },
  }
}

for (const engine of engines) {
  test(`${engine.name}: an unnamed index whose result was lost is not built twice`, async () => {
    await using fresh = await engine.fresh()
    const files = numbered(TABLE, logged('create index concurrently on orders (id)'))

    await assert.rejects(migrate(open(crashingAfterBuild(fresh)), files), {
      code: 'HF_DB_UNREACHABLE',
    })
    await migrate(open(fresh), files)

    await assertAppliedOnce(open(fresh), 'orders_id_idx')
  })
}

const BUILDER = `select pid from pg_stat_progress_create_index where datname = current_database()`

/** Opens a transaction that has written to the table. An index build waits until it ends. */
async function blockBuilds(url: string) {
  const writer = await connect(url)
  await writer.query(`begin; insert into orders values ('b')`)
  return writer
}

for (const route of ['directly', 'through PgBouncer']) {
  test(`six instances that start at once ${route} build the index once`, async () => {
    const url = await freshPostgresUrl()
    await using pooler = route === 'directly' ? null : await startPgBouncer([url], 'transaction')
    await using observer = open(connectPostgres({ url }))
    await using stack = new AsyncDisposableStack()
    await migrate(observer, numbered(TABLE))
    await using writer = await blockBuilds(url)

    const starts = Array.from({ length: 6 }, async () => {
      const pool = connectPostgres({ url: pooler?.through(url) ?? url, poolSize: 1 })
      return migrate(stack.use(open(pool)), numbered(TABLE, logged(INDEX)))
    })
    const waiters = `select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`
    await eventually(async () => (await column(observer, waiters)).length > 0, 'an instance waits')
    await writer.query('commit')

    assert.equal((await Promise.all(starts)).flatMap(({ applied }) => applied).length, 1)
    await assertAppliedOnce(observer)
  })
}

test('only-valid-indexes-are-complete: an instance rebuilds the invalid index of one that crashed', async () => {
  const url = await freshPostgresUrl()
  await using database = open(connectPostgres({ url }))
  const files = numbered(TABLE, logged(INDEX))
  await migrate(database, numbered(TABLE))
  await using writer = await blockBuilds(url)
  const crashed = assert.rejects(migrate(database, files), { code: 'HF_DB_UNREACHABLE' })
  await eventually(async () => (await indexes(database)).length > 0, 'the index exists')
  await column(database, `select pg_terminate_backend(pid) from (${BUILDER}) as builder`)
  await crashed
  await writer.query('commit')
  assert.deepEqual(await indexes(database), ['orders_lower false'])

  await migrate(database, files)

  await assertAppliedOnce(database)
})

test('only-absent-claims-are-taken: a statement is not taken over while it runs, however long that is', async () => {
  await using database = open(connectPostgres({ url: await freshPostgresUrl() }))
  const block = `do $$ begin insert into log values ('run'); commit; perform pg_sleep(7); end $$`
  const files = numbered(TABLE, `-- holdfast:no-transaction\n${block}`)

  await Promise.all([migrate(database, files), migrate(database, files)])

  assert.deepEqual(await column(database, 'table log'), ['run'])
})

test("a standalone statement is not limited by the connection's timeout", async () => {
  await using database = open(connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 }))
  const timeout = `current_setting('statement_timeout')`
  const before = await column(database, `select ${timeout}`)
  const block = `do $$ begin commit; insert into log values (${timeout}); end $$`

  await migrate(database, numbered(TABLE, `-- holdfast:no-transaction\n${block}`))

  assert.deepEqual(await column(database, 'table log'), ['0'])
  assert.deepEqual(await column(database, `select ${timeout}`), before)
})

test('a service with its own schema keeps its progress there', async () => {
  const url = await freshPostgresUrl()
  await using admin = open(connectPostgres({ url }))
  await script(admin, 'create schema shop')
  const own = `${url}?options=-c%20search_path%3Dshop`
  await using pooler = await startPgBouncer([url], 'transaction')
  await using pooled = open(connectPostgres({ url: pooler.through(own) }))
  await using direct = open(connectPostgres({ url: own }))
  const files = numbered(TABLE, logged(INDEX))

  await assert.rejects(migrate(pooled, files), { fix: /ALTER ROLE/ })
  await migrate(direct, files)

  await assertAppliedOnce(direct)
})

test("through PgBouncer, Holdfast builds its own indexes whatever the URL's search path is", async () => {
  const url = await freshPostgresUrl()
  await queryOnce(url, 'create schema shop')
  await using pooler = await startPgBouncer([url], 'transaction')
  const own = pooler.through(`${url}?options=-csearch_path%3Dshop`)
  await using pooled = open(connectPostgres({ url: own }))
  await migrate(pooled, [], { features: jobsWith({}) })
  const features = jobsWith({ index: 'create index concurrently job_later on hf.job (failures)' })

  await migrate(pooled, [], { features })

  const built = `select indisvalid from pg_index where indexrelid::regclass::text like '%job_later'`
  assert.deepEqual(await queryOnce(url, built), [{ indisvalid: true }])
})
