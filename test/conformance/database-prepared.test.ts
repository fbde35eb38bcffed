/**
 * Tests that a prepared statement still behaves as its SQL text says after its tables or its
 * connection have changed. These tests need a real PostgreSQL server, because the other engines do
 * not prepare statements.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Database, openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/base/world/index.ts'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 5_000 }

/**
 * Simulates two processes with one connection each, and creates the table `t (a int primary key)`.
 */
async function openTwoDatabases(): Promise<readonly [Database, Database]> {
  const url = await freshPostgresUrl()
  const open = (): Database => openDatabase(connectPostgres({ url, poolSize: 1 }), world)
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
  assert.deepEqual([first.length, mismatched], [2, []])
  await Promise.all([one.close(), other.close()])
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
