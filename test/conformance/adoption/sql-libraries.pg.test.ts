/**
 * Existing Drizzle code in a handler, a library on a borrowed pool, and PGlite's extensions.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { sql as raw } from 'drizzle-orm'
import { drizzle as connect, type NodePgDatabase } from 'drizzle-orm/node-postgres'
import { integer, pgTable, timestamp } from 'drizzle-orm/pg-core'
import { dependency, event, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import type { PgPool } from 'holdfast/http'
import { startTestSystem } from 'holdfast-dev/testing'
import { drizzle } from 'holdfast/drizzle'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { z } from 'zod'
import { freshPostgresUrl, pglite, postgres } from '../../support/databases.ts'
import { migration, start } from './support.ts'

const TABLE = 'create table items (item_id int primary key, added_at timestamptz)'
const items = pgTable('items', {
  itemId: integer().primaryKey(),
  addedAt: timestamp({ withTimezone: true }),
})
const addedAt = new Date(5_000)

/** Returns what code that was written for node-postgres observes. */
async function probe(db: NodePgDatabase): Promise<unknown[]> {
  const add = (target: Pick<NodePgDatabase, 'insert'>, itemId: number) =>
    target.insert(items).values({ itemId, addedAt })
  return [
    (await add(db, 1)).rowCount,
    (await db.execute(raw`select item_id, 1.5::numeric as price from items`)).rows,
    await db.transaction((tx) => add(tx, 1)).catch(({ cause }) => [cause.code, cause.constraint]),
    await db.transaction(async (tx) => {
      await add(tx, 2)
      await tx
        .transaction(async (inner) => add(inner, 3).then(() => inner.rollback()))
        .catch(() => {})
      return tx.$count(items)
    }),
    (await db.update(items).set({ addedAt })).rowCount,
    await db.select().from(items).orderBy(items.itemId),
  ]
}

const EXPECTED = [
  1,
  [{ item_id: 1, price: '1.5' }],
  ['23505', 'items_pkey'],
  2,
  2,
  [1, 2].map((itemId) => ({ itemId, addedAt })),
]

const shop = contract('shop', {
  run: command({ input: z.object({}), http: { route: 'POST /run' } }),
  added: event({ payload: z.int() }),
})
const database = drizzle({ migrations: migration(TABLE), casing: 'snake_case' })

for (const engine of [pglite, postgres]) {
  const openEnvironment = async () => {
    if (engine.name === 'postgres') return { DATABASE_URL: await freshPostgresUrl() }
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-data-'))
    process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
    return { HOLDFAST_DIR: folder }
  }

  test(`${engine.name}: Drizzle in a handler behaves as it does on node-postgres`, async (t) => {
    let seen: unknown[] = []
    const declared = service(shop, database, {
      authorize: { run: 'anyone' },
      handlers: { run: async ({ tx }) => void (seen = await probe(tx)) },
    })
    await using app = await start(system('app', { services: [declared] }), await openEnvironment())

    assert.equal((await fetch(`${app.origin}/run`, { method: 'POST' })).status, 200)
    assert.deepEqual(seen, EXPECTED)
    if (engine.name !== 'postgres') return
    const pool = new pg.Pool({ connectionString: await freshPostgresUrl() })
    await pool.query(TABLE)
    t.after(() => pool.end())
    assert.deepEqual(await probe(connect(pool, { casing: 'snake_case' })), EXPECTED)
  })

  test(`${engine.name}: a library uses the borrowed pool from its first moment`, async () => {
    let borrowed: PgPool | undefined
    const library = dependency('library', ({ pool }) => (borrowed = pool).query('table items'))
    const declared = service(contract('shop', {}), database, {
      dependencies: [library],
      handlers: {},
    })
    await using _ = await start(system('app', { services: [declared] }), await openEnvironment())
    const pool = borrowed ?? assert.fail()
    const db = new Kysely<{ items: { item_id: number } }>({
      dialect: new PostgresDialect({ pool }),
    })
    const add = (id: number, then = () => {}) =>
      db
        .transaction()
        .execute((tx) => tx.insertInto('items').values({ item_id: id }).execute().then(then))

    await add(1)
    await assert.rejects(
      add(2, () => assert.fail('undo')),
      /undo/,
    )
    await assert.rejects(add(1), { code: '23505' })
    const abandoned = await pool.connect()
    await abandoned.query('begin')
    await abandoned.query('insert into items values (3)')
    abandoned.release()
    for (const text of ['set role postgres', 'select pg_advisory_lock(1)', '/* x */ listen a'])
      await assert.rejects(pool.query(text), /changes the session/)
    const remove = db
      .with('known', (each) => each.selectFrom('items').selectAll())
      .deleteFrom('items')
    assert.equal((await remove.executeTakeFirst()).numDeletedRows, 1n)
  })
}

test('a nested transaction that rolls back also discards its events, and cannot overlap another', async () => {
  const errors: unknown[] = []
  const note = ({ cause }: Error): void => void errors.push(String(cause))
  const declared = service(shop, database, {
    authorize: { run: 'anyone' },
    subscriptions: [subscribe(shop.added, () => {})],
    handlers: {
      async run({ tx, emit }) {
        emit.added(1)
        await tx.transaction(async (inner) => (emit.added(2), inner.rollback())).catch(() => {})
        await tx.transaction(async () => {
          emit.added(3)
          await tx.transaction(async () => {}).catch(note)
        })
        await tx.transaction(async () => {}, { isolationLevel: 'serializable' }).catch(note)
      },
    },
  })
  await using app = await startTestSystem(system('app', { services: [declared] }))
  await app.client(shop).run({})

  assert.deepEqual(app.events(shop.added), [1, 3])
  assert.match(errors.join(), /still open[^]*cannot change its transaction/)
})

test('a nested rollback that would undo a write of the outer transaction fails the handler', async () => {
  const declared = service(shop, database, {
    authorize: { run: 'anyone' },
    handlers: {
      async run({ tx }) {
        const write = () => tx.insert(items).values({ itemId: 1 })
        await tx.transaction(async (inner) => write().then(() => inner.rollback())).catch(() => {})
      },
    },
  })
  await using app = await startTestSystem(system('app', { services: [declared] }))

  await assert.rejects(app.client(shop).run({}), (error) =>
    inspect(error, { depth: 5 }).includes('would also undo a write'),
  )
})

test('an installed PGlite package adds its extension to the embedded database', async () => {
  const migrations = migration('create extension vector; create table notes (embedding vector(2))')
  const notes = service(contract('notes', {}), sql({ migrations }), { handlers: {} })
  await using app = await startTestSystem(system('app', { services: [notes] }))

  const found = await app.sql('notes')`select '[3,4]'::vector <-> '[0,0]' as distance`
  assert.deepEqual(found, [{ distance: 5 }])
})
