/**
 * Tests the behavior specific to an on-disk embedded database: its worker thread, its lock and its
 * recovery.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isHoldfastError } from '../../base/errors/error.ts'
import { announce } from '../announcer.ts'
import type { Database } from '../database.ts'
import { openDatabase } from '../create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../base/world/node.ts'
import { DiskCache } from './disk-cache.ts'
import { importPglite } from './locate-package.ts'
import { connectPglite } from './pglite.ts'
import { copyTemplate } from './template.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

function createTempFolder(context: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-pglite-'))
  context.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function countRows(database: Database): Promise<number> {
  const { rows } = await database.query<{ n: number }>('select count(*)::int as n from t')
  return rows[0]?.n ?? -1
}

test('one-process-per-directory: a directory can be open only once at a time, and committed data survives reopening', async (context) => {
  const directory = createTempFolder(context)
  const database = openDatabase(await connectPglite({ directory }), world)
  await database.query('create table t as select 1 as a')

  await assert.rejects(connectPglite({ directory }), (error) =>
    isHoldfastError(error, 'HF_DB_IN_USE'),
  )
  await database.close()
  const reopened = openDatabase(await connectPglite({ directory }), world)

  assert.equal(await countRows(reopened), 1)
  await reopened.close()
})

test('stuck-statement-terminates-the-worker: a statement that never finishes is terminated without losing committed data', async (context) => {
  const connections = await connectPglite({ directory: createTempFolder(context) })
  const database = openDatabase(connections, world)
  await database.query('create table t as select 1 as a')
  const connection = await connections.acquire(1_000)
  await connection.script('begin; insert into t values (2)')

  const endless = assert.rejects(connection.query('select pg_sleep(3600)'), { code: '08006' })
  connection.release({ broken: true })

  await endless
  // This waits until the database has been reopened.
  await database.query('select 1', [], { timeoutMs: 60_000 })
  assert.equal(await countRows(database), 1)
  await database.close()
})

test('a slow statement does not block the event loop', async (context) => {
  const database = openDatabase(
    await connectPglite({ directory: createTempFolder(context) }),
    world,
  )
  let isDone = false
  const slow = database.query('select pg_sleep(0.2)').then(() => (isDone = true))

  await new Promise<void>((resolve) => nodeTimers.after(1, resolve))

  assert.equal(isDone, false)
  await slow
  await database.close()
})

test('embedded-databases-differ-in-identity: each copy of the template has its own system identifier', async (context) => {
  const identifiers = new Set<unknown>()
  for (const directory of [undefined, createTempFolder(context)]) {
    const database = openDatabase(await connectPglite({ directory, thread: 'main' }), world)
    const { rows } = await database.query('select system_identifier from pg_control_system()')
    identifiers.add(rows[0]?.['system_identifier'])
    await database.close()
  }

  assert.equal(identifiers.size, 2)
})

test('initdb-runs-once: concurrent and later databases share one run, and an unwritable cache only costs runs', async (context) => {
  const output = new Blob([await copyTemplate()])
  const { PGlite } = await importPglite()
  const initdb = context.mock.method(PGlite, 'create', async () => ({
    dumpDataDir: async () => output,
    [Symbol.asyncDispose]: async () => {},
  }))
  const cache = new DiskCache(createTempFolder(context))

  await Promise.all([copyTemplate(cache), copyTemplate(cache)])
  await copyTemplate(cache)
  assert.equal(initdb.mock.callCount(), 1)

  await copyTemplate(new DiskCache(join(import.meta.filename, 'below a file')))
  assert.equal(initdb.mock.callCount(), 2)
})

test('a partially unpacked database is recreated', async (context) => {
  const directory = createTempFolder(context)
  mkdirSync(join(directory, 'data.partial', 'base'), { recursive: true })
  writeFileSync(join(directory, 'data.partial', 'PG_VERSION'), '18')

  const database = openDatabase(await connectPglite({ directory }), world)

  assert.equal((await database.query('select 1')).rowCount, 1)
  await database.close()
})

test('commits-survive-a-kill: a database that was killed while writing its PID file can be reopened', async (context) => {
  const directory = createTempFolder(context)
  const database = openDatabase(await connectPglite({ directory }), world)
  await database.query('create table t as select 1 as a')
  await database.close()
  writeFileSync(join(directory, 'data', 'postmaster.pid'), '')

  const reopened = openDatabase(await connectPglite({ directory }), world)

  assert.equal(await countRows(reopened), 1)
  await reopened.close()
})

test("a startup failure includes PostgreSQL's error message", async (context) => {
  const directory = createTempFolder(context)
  await (await connectPglite({ directory })).close()
  writeFileSync(join(directory, 'data', 'PG_VERSION'), '12\n')

  await assert.rejects(connectPglite({ directory }), {
    code: 'HF_DB_UNREACHABLE',
    message: /cannot be opened: database files are incompatible with server$/,
  })
})

test('invalid database files produce an error that names the directory, and the lock is released', async (context) => {
  const directory = createTempFolder(context)
  mkdirSync(join(directory, 'data'))
  writeFileSync(join(directory, 'data', 'PG_VERSION'), 'nonsense')

  for (const _ of [1, 2]) {
    await assert.rejects(connectPglite({ directory }), (error) => {
      return isHoldfastError(error, 'HF_DB_UNREACHABLE') && error.message.includes(directory)
    })
  }
})

test('dead rows are vacuumed while the database is idle', async (context) => {
  const database = openDatabase(
    await connectPglite({ directory: createTempFolder(context) }),
    world,
  )
  await database.query('create table t (a int primary key, b text)')
  const tableBytes = async (): Promise<number> => {
    const { rows } = await database.query<{ n: number }>("select pg_relation_size('t')::int as n")
    return rows[0]?.n ?? -1
  }

  await database.query("insert into t select a, repeat('x', 400) from generate_series(1, 3000) a")
  await database.query('delete from t')
  const before = await tableBytes()
  while ((await tableBytes()) === before)
    await new Promise<void>((resolve) => nodeTimers.after(150, resolve))

  assert.ok(before > 1_000_000)
  assert.equal(await tableBytes(), 0)
  await database.close()
})

test(
  'responses stay in order under `node --watch`, which posts its own messages from the worker',
  { timeout: 30_000 },
  async (context) => {
    process.env['WATCH_REPORT_DEPENDENCIES'] = '1'
    context.after(() => delete process.env['WATCH_REPORT_DEPENDENCIES'])

    const connections = await connectPglite({ directory: createTempFolder(context) })
    const database = openDatabase(connections, world)
    await database.query('create table t as select 1 as a')

    assert.equal(await countRows(database), 1)
    await database.close()
  },
)

test('a database in memory', async (t) => {
  const database = openDatabase(await connectPglite({ thread: 'main' }), world)

  await t.test(
    'passes on its notifications, also after its session has been restored',
    async () => {
      const payloads: string[] = []
      database.listen?.('hf.jobs', (payload) => payloads.push(payload))

      await announce(database, 'hf.jobs', ['first'])
      await database.transaction({ timeoutMs: 60_000 }, (tx) =>
        tx.query(`set timezone = 'Asia/Tokyo'`),
      )
      await announce(database, 'hf.jobs', ['second'])

      assert.deepEqual(payloads, ['', 'first', 'second'])
    },
  )

  await t.test('is unreachable once it is closed', async () => {
    await database.close()

    await assert.rejects(database.query('select 1'), { code: 'HF_DB_UNREACHABLE' })
  })
})
