/**
 * Tests that a prepared statement still behaves as its SQL text says after its tables or its
 * connection have changed. These tests need a real PostgreSQL server, because the other engines do
 * not prepare statements.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { ManualWorld } from '../support/manual-world.ts'
import { startRecordingProxy } from '../support/recording-proxy.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 120_000 }

/**
 * Simulates two processes with one connection each, and creates the table `t (a int primary key)`.
 */
async function openTwoDatabases(ownWorld = world): Promise<readonly [Database, Database]> {
  const url = await freshPostgresUrl()
  const open = (): Database => openDatabase(connectPostgres({ url, poolSize: 1 }), ownWorld)
  const both = [open(), open()] as const
  await both[0].query('create table t (a int primary key)')
  return both
}

test('a statement that was prepared before a migration returns the new columns afterward', async () => {
  const [old, migrating] = await openTwoDatabases()
  const texts = [
    'insert into t values ($1) returning *',
    'insert into t (a) values ($1) returning *',
  ]
  const insertBoth = async (first: number): Promise<unknown[]> =>
    old.transaction(bounds, async (tx) => {
      const [one, other] = await tx.queryAll(
        texts.map((text, index) => ({ text, params: [first + index] })),
      )
      return [one?.rows, other?.rows]
    })
  const statement = { text: texts[0] ?? '', params: [5] }
  await insertBoth(1)

  await migrating.query('alter table t add b int')
  const inTransaction = await insertBoth(3)
  await migrating.query('alter table t add c int')
  const [standalone] = await old.queryAll([statement])

  assert.deepEqual(inTransaction, [[{ a: 3, b: null }], [{ a: 4, b: null }]])
  assert.deepEqual(standalone?.rows, [{ a: 5, b: null, c: null }])
  await Promise.all([old.close(), migrating.close()])
})

test('a deallocated statement is prepared again', async () => {
  const [database, other] = await openTwoDatabases()
  const insert = async (a: number): Promise<unknown> =>
    database.transaction(bounds, async (tx) => tx.query('insert into t values ($1)', [a]))
  await insert(1)

  await database.query('deallocate all')
  await insert(2)

  const { rows } = await other.query('select a from t order by a')
  assert.deepEqual(rows, [{ a: 1 }, { a: 2 }])
  await Promise.all([database.close(), other.close()])
})

interface PreparedStatement {
  readonly name: string
  readonly statement: string
}

const PREPARED = 'select name, statement from pg_prepared_statements order by name'

/** Runs `texts` and returns the statements that are then prepared on the connection. */
async function runAndListPrepared(
  database: Database,
  texts: readonly string[],
): Promise<readonly PreparedStatement[]> {
  await database.transaction(bounds, async (tx) => {
    await tx.queryAll(texts.map((text) => ({ text, params: [] })))
  })
  return (await database.query<PreparedStatement>(PREPARED)).rows
}

test('a statement name refers to the same SQL on every connection, as a pooler requires', async () => {
  const [one, other] = await openTwoDatabases()
  const first = await runAndListPrepared(one, [
    'insert into t values (1)',
    'insert into t values (2)',
  ])
  const second = await runAndListPrepared(other, [
    'insert into t values (4)',
    'insert into t values (3)',
  ])

  const texts = new Map(first.map(({ name, statement }) => [name, statement]))
  const mismatched = second.filter(
    ({ name, statement }) => (texts.get(name) ?? statement) !== statement,
  )
  assert.deepEqual(mismatched, [])
  assert.ok(first.some(({ statement }) => statement === 'insert into t values (2)'))
  await Promise.all([one.close(), other.close()])
})

test('a plan that was made for a small table does not outlive it', async () => {
  const [database, other] = await openTwoDatabases()
  await other.query('alter table t set (autovacuum_enabled = false)')
  await other.query('insert into t select generate_series(1, 20)')
  await other.query('analyze t')
  const SCANS = `select pg_stat_get_xact_numscans('t'::regclass)::int as n`
  /** Returns how many of 10 lookups scan the table. */
  const countScans = async (): Promise<number> =>
    database.transaction(bounds, async ({ application: tx }) => {
      const before = await tx.query<{ n: number }>(SCANS)
      for (let a = 0; a < 10; a += 1) await tx.query('select * from t where a = $1', [a])
      return Number((await tx.query<{ n: number }>(SCANS)).rows[0]?.n) - Number(before.rows[0]?.n)
    })
  assert.equal(await countScans(), 10)

  await other.query('insert into t select generate_series(21, 20000)')
  await sleep(1_100)

  assert.equal(await countScans(), 0)
  await Promise.all([database.close(), other.close()])
})

test(
  'a statement that is in constant use is also prepared again',
  { timeout: 60_000 },
  async () => {
    const [database, other] = await openTwoDatabases()
    const names = new Set<string>()

    while (names.size < 2) {
      const prepared = await runAndListPrepared(database, ['select a from t'])
      for (const { name, statement } of prepared)
        if (statement === 'select a from t') names.add(name)
    }

    await Promise.all([database.close(), other.close()])
  },
)

test('the number of prepared statements is bounded', async () => {
  const [database, other] = await openTwoDatabases()

  for (const first of [0, 300, 600]) {
    const texts = Array.from({ length: 300 }, (_, n) => `select ${first + n}`)
    const prepared = await runAndListPrepared(database, texts)
    assert.ok(prepared.length <= 110, `${prepared.length} are prepared`)
    if (first === 0) await sleep(1_100)
  }
  await Promise.all([database.close(), other.close()])
})

test('a handler does not notice that a migration has changed a prepared statement', async () => {
  for (const [migration, value] of [
    ['alter table t add b int', 1],
    ['alter table t alter a type text', '1'],
  ] as const) {
    const [database, migrating] = await openTwoDatabases()
    await database.query('insert into t values (1)')
    // It treats every error as a missing row.
    const find = async (): Promise<unknown> =>
      database.transaction(bounds, async ({ application: tx }) => {
        await tx.query('savepoint own')
        const found = tx.query('select * from t where a = $1', [1])
        return (await found.catch(() => tx.query('rollback to own'))).rows[0]?.['a']
      })
    await find()

    await migrating.query(migration)

    assert.equal(await find(), value)
    await Promise.all([database.close(), migrating.close()])
  }
})

test('a transaction can change a table between two executions of a statement', async () => {
  const [database, other] = await openTwoDatabases()
  await database.query('insert into t values (1)')

  const { rows } = await database.transaction(bounds, async ({ application: tx }) => {
    await tx.query('select * from t')
    await tx.query('alter table t add b int')
    return tx.query('select * from t')
  })

  assert.deepEqual(rows, [{ a: 1, b: null }])
  await Promise.all([database.close(), other.close()])
})

test('a round trip has one Sync message, and does not repeat the text of a prepared statement', async () => {
  const url = new URL(await freshPostgresUrl())
  const target = url.href
  using proxy = await startRecordingProxy(() => target)
  url.port = new URL(proxy.origin).port
  const database = openDatabase(connectPostgres({ url: url.href, poolSize: 1 }), world)
  await database.query('select 1')
  const before = proxy.captured().length

  await database.transaction(bounds, async ({ application: tx }) => {
    await Promise.all([1, 2, 3].map((n) => tx.query('select $1::int as repeated', [n])))
    tx.defer('select 4')
  })

  const count = (text: string): number => proxy.captured().slice(before).split(text).length - 1
  assert.deepEqual([count('S\0\0\0\u0004'), count('as repeated')], [2, 1])
  await database.close()
})

test('COPY FROM STDIN fails, and leaves the connection usable', async () => {
  const [database, other] = await openTwoDatabases()

  await assert.rejects(database.query('copy t from stdin'), /57014/)

  assert.deepEqual((await database.query('select 1 as a')).rows, [{ a: 1 }])
  await Promise.all([database.close(), other.close()])
})

test('statements that are sent together are atomic', async () => {
  const [database, other] = await openTwoDatabases()
  const statements = [1, 2, 1, 3].map((a) => ({ text: 'insert into t values ($1)', params: [a] }))

  await assert.rejects(database.queryAll(statements), {
    code: 'HF_DB_STATEMENT_FAILED',
    effect: 'none',
  })
  await database.queryAll(statements.slice(2))

  assert.deepEqual((await other.query('select a from t order by a')).rows, [{ a: 1 }, { a: 3 }])
  await Promise.all([database.close(), other.close()])
})

test('a parameter that cannot be converted commits nothing, and leaves the statement usable', async () => {
  const [database, other] = await openTwoDatabases()
  const text = 'insert into t values ($1)'
  const invalid = { n: 1n }

  await assert.rejects(database.queryAll([9, invalid].map((a) => ({ text, params: [a] }))))
  await database.transaction(bounds, async (tx) => {
    for (const a of [1, invalid, 3]) {
      const insert = async () => ({ keep: true, value: await tx.query(text, [a]) })
      await tx.savepoint(insert).catch(() => undefined)
    }
  })

  assert.deepEqual((await other.query('select a from t order by a')).rows, [{ a: 1 }, { a: 3 }])
  await Promise.all([database.close(), other.close()])
})

test('a long list of deferred statements stops soon after the deadline', async () => {
  const manual = new ManualWorld()
  const [database, other] = await openTwoDatabases({
    ...world,
    clock: manual.clock,
    timers: manual.timers,
  })
  await other.query('create sequence started')

  const slow = database.transaction({ timeoutMs: 1_000 }, async (tx) => {
    tx.application.defer('insert into t values (1)')
    for (let n = 0; n < 40; n += 1) tx.application.defer(`select nextval('started'), pg_sleep(0.2)`)
    // The client's deadline passes as soon as it has sent the statements, so only the server can stop them.
    void manual.advance(1_000)
  })

  await assert.rejects(slow, { effect: 'unknown' })
  // This waits for the pool's only connection, and fails if the transaction has committed.
  await database.transaction(bounds, (tx) => tx.query('insert into t values (1)'))
  const { rows } = await other.query<{ n: number }>('select last_value::int as n from started')
  assert.ok(rows[0] !== undefined && rows[0].n <= 12, `${rows[0]?.n} statements started`)
  await Promise.all([database.close(), other.close()])
})

test('a value is stored as the new type of its column, although the old one could be converted', async () => {
  const changes = [
    ['real', 'numeric', '1234567.89'],
    ['date', 'timestamp', '2030-01-01 17:30:00'],
    ['int', 'text', '007'],
    ['int', 'bigint', '3000000000'],
  ] as const

  for (const [from, to, value] of changes) {
    const [writer, migrating] = await openTwoDatabases()
    const insert = (each: string | null): Promise<unknown> =>
      writer.transaction(bounds, async (tx) =>
        tx.application.defer(`insert into c (v) values ($1)`, [each]),
      )
    await migrating.query(`create table c (v ${from})`)
    await insert(null)
    await migrating.query(`alter table c alter v type ${to}`)
    await insert(value)

    const { rows } = await migrating.query(`select max(v)::text as v from c`)
    assert.deepEqual(rows, [{ v: value }])
    await Promise.all([writer.close(), migrating.close()])
  }
})

test('a statement on a missing table gets its own error, and a literal time is not frozen', async () => {
  const [database, other] = await openTwoDatabases()
  const run = (text: string) =>
    database.transaction(bounds, (tx) => tx.application.query(text, [1]))

  await assert.rejects(run('select $1::int from missing'), /"missing" does not exist/)
  await sleep(1_000)
  for (let times = 0; times < 2; times += 1) {
    const { rows } = await run(`select $1::int = 1 and 'now'::timestamptz = now() as ok`)
    assert.deepEqual(rows, [{ ok: true }])
  }
  await Promise.all([database.close(), other.close()])
})

test('a statement that PostgreSQL cannot plan without its values works however often it runs', async () => {
  const [database, other] = await openTwoDatabases()
  await other.query(`create table s (k int, status text)`)
  await other.query(`create unique index on s (k) where status = 'active'`)

  for (let times = 0; times < 12; times += 1)
    await database.transaction(bounds, async ({ application }) => {
      const upsert = `insert into s values (1, $1) on conflict (k) where status = $1 do nothing`
      await application.query(upsert, ['active'])
      await application.query('select from s full join t on k = a or $1', [false])
    })

  assert.equal((await other.query('select from s')).rowCount, 1)
  await Promise.all([database.close(), other.close()])
})

test("a direct connection has the server's keepalives, except for those that its URL sets", async () => {
  const url = `${await freshPostgresUrl()}?options=-c%20tcp_keepalives_count%3D7`
  const database = openDatabase(connectPostgres({ url }), world)

  const { rows } = await database.query(`
    select setting from pg_settings where name like 'tcp_keepalives%' order by name`)
  await database.close()

  assert.deepEqual(rows, [{ setting: '7' }, { setting: '5' }, { setting: '2' }])
})
