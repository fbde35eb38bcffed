/**
 * Goal: a statement that a session has prepared does what its text says, whatever has happened to its tables
 * and to its connection since. On real PostgreSQL; nothing is prepared elsewhere.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { type Database, openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const bounds = { timeoutMs: 5_000 }

/** Two processes with one session each, and a table `t (a int primary key)`. */
async function twoProcesses(): Promise<readonly [Database, Database]> {
  const url = await freshPostgresUrl()
  const open = (): Database => openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  const both = [open(), open()] as const
  await both[0].query('create table t (a int primary key)')
  return both
}

test('what was prepared before a migration gives the rows of the tables behind it', async () => {
  const [old, migrating] = await twoProcesses()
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
  const alone = { text: texts[0] ?? '', params: [5] }
  await insertBoth(1)

  await migrating.query('alter table t add b int')
  const inTransaction = await insertBoth(3)
  await migrating.query('alter table t add c int')
  const [byItself] = await old.queryAll([alone])

  assert.deepEqual(inTransaction, [[{ a: 3, b: null }], [{ a: 4, b: null }]])
  assert.deepEqual(byItself?.rows, [{ a: 5, b: null, c: null }])
  await Promise.all([old.close(), migrating.close()])
})

test('what a session was made to forget is prepared anew', async () => {
  const [database, other] = await twoProcesses()
  const insert = async (a: number): Promise<unknown> =>
    database.transaction(bounds, async (tx) => tx.query('insert into t values ($1)', [a]))
  await insert(1)

  await database.query('deallocate all')
  await insert(2)

  const { rows } = await other.query('select a from t order by a')
  assert.deepEqual(rows, [{ a: 1 }, { a: 2 }])
  await Promise.all([database.close(), other.close()])
})

interface Named {
  readonly name: string
  readonly statement: string
}

const PREPARED = 'select name, statement from pg_prepared_statements order by name'

/** What a session has prepared once it has run these. */
async function preparedBy(database: Database, texts: readonly string[]): Promise<readonly Named[]> {
  await database.transaction(bounds, async (tx) => {
    await tx.queryAll(texts.map((text) => ({ text, params: [] })))
  })
  return (await database.query<Named>(PREPARED)).rows
}

test('behind a pooler, a name means the same statement in every session', async () => {
  const [one, other] = await twoProcesses()
  const first = await preparedBy(one, ['insert into t values (1)', 'insert into t values (2)'])
  const second = await preparedBy(other, ['insert into t values (4)', 'insert into t values (3)'])

  const texts = new Map(first.map(({ name, statement }) => [name, statement]))
  const torn = second.filter(({ name, statement }) => (texts.get(name) ?? statement) !== statement)
  assert.deepEqual([first.length, torn], [3, []])
  await Promise.all([one.close(), other.close()])
})

test('a commit that was another statement is not taken for one, and the next one is', async () => {
  const [database, other] = await twoProcesses()
  const insert = async (a: number): Promise<unknown> =>
    database.transaction(bounds, async (tx) => tx.query('insert into t values ($1)', [a]))
  await insert(1)
  const { rows } = await database.query<Named>(PREPARED)
  const name = rows.find(({ statement }) => statement === 'commit')?.name ?? ''

  await database.query(`deallocate "${name}"`)
  await database.query(`prepare "${name}" as select 1`)
  await assert.rejects(insert(2), (error) => isHoldfastError(error, 'HF_DB_COMMIT_UNKNOWN'))
  await insert(3)

  const kept = await other.query('select a from t order by a')
  assert.deepEqual(kept.rows, [{ a: 1 }, { a: 3 }])
  await Promise.all([database.close(), other.close()])
})
