/**
 * Opens the folder of an embedded database as 0.4 has left it: the files of PGlite 0.5, with the tables and rows of 0.4.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { PGlite } from 'pglite-0.5'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { connectPglite } from '../../src/core/db/pglite/pglite.ts'

test('an embedded database that 0.4 has written opens with all its rows, and accepts writes and extensions', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-pglite-'))
  const old = await PGlite.create(join(folder.path, 'data'), {
    initDbStartParams: ['--wal-segsize=1'],
  })
  await old.exec(readFileSync('test/golden/stored-database/0.4.sql', 'utf8'))
  const written = await readRows(old)
  await old.close()

  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(await connectPglite({ directory: folder.path }), world)
  await using _ = { [Symbol.asyncDispose]: () => database.close() }

  assert.notDeepEqual(written['hf.job'] ?? [], [])
  assert.deepEqual(await readRows(database), written)
  const { rowCount } = await database.query('update hf.job set name = name')
  assert.equal(rowCount, written['hf.job']?.length)
  await database.query('create extension citext')
  assert.deepEqual((await database.query(`select 'A'::citext = 'a' as same`)).rows, [
    { same: true },
  ])
})

interface Queryable {
  query(sql: string): Promise<{ readonly rows: readonly unknown[] }>
}

/** Returns the rows of each table as text. */
async function readRows(database: Queryable): Promise<Record<string, readonly unknown[]>> {
  const tables = await database.query(
    `select format('%I.%I', schemaname, tablename) as name
     from pg_tables
     where schemaname not in ('pg_catalog', 'information_schema')`,
  )
  const contents: Record<string, readonly unknown[]> = {}
  for (const { name } of tables.rows.map(Object)) {
    const { rows } = await database.query(`select t::text as text from ${name} t order by 1`)
    contents[name] = rows.map((row) => Object(row).text)
  }
  return contents
}
