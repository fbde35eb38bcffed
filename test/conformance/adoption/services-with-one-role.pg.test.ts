/**
 * Services with one role share a database, each in its own schema.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { contract, type DatabaseOptions, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { runSql } from '../../support/managed-postgres.ts'
import { migration, start } from './support.ts'

/** The service has a table with its own name, and reads the table that the request names. */
function declare(name: string) {
  const input = z.object({ table: z.string() })
  const count = query({ input, output: z.int(), http: { route: `GET /${name}/:table` } })
  const database = sql({ migrations: migration(`create table ${name} (id text primary key)`) })
  return service(contract(name, { count }), database, {
    authorize: { count: 'anyone' },
    handlers: {
      count: async (each) => (await each.tx.query(`table ${each.input.table}`)).rowCount,
    },
  })
}

const TABLES = `select schemaname || '.' || tablename as name from pg_tables
  where tablename in ('orders', 'inventory', 'owner') order by 1`

test('a service whose URL names a schema starts beside one that uses public', async () => {
  const url = await freshPostgresUrl()
  for (const [name, schema] of Object.entries({ orders: 'public', inventory: 'inventory' })) {
    const own = { [`DATABASE_URL_${name.toUpperCase()}`]: `${url}?options=-csearch_path=${schema}` }
    await using _ = await start(system('shop', { services: [declare(name)] }), own)
  }

  assert.deepEqual(
    (await runSql(url, TABLES)).map(({ name }) => name),
    ['hf.owner', 'hf_inventory.owner', 'inventory.inventory', 'public.orders'],
  )
})

test("with one URL each service gets a schema, and does not find the other's tables", async () => {
  const url = await freshPostgresUrl()
  const services = [declare('orders'), declare('inventory')]
  await using shop = await start(system('shop', { services }), { DATABASE_URL: url })

  assert.deepEqual(
    (await runSql(url, TABLES)).map(({ name }) => name),
    ['hf_inventory.owner', 'hf_orders.owner', 'inventory.inventory', 'orders.orders'],
  )
  assert.equal((await fetch(`${shop.origin}/orders/orders`)).status, 200)
  assert.equal((await fetch(`${shop.origin}/orders/inventory`)).status, 500)
})

test("drizzle-kit's references to public lead to the service's own schema", async () => {
  const url = await freshPostgresUrl()
  const migrations =
    migration(`CREATE TYPE "public"."grade" AS ENUM('safe');--> statement-breakpoint
CREATE TABLE "wells" ("id" text PRIMARY KEY, "grade" "grade");--> statement-breakpoint
ALTER TABLE "wells" ADD CONSTRAINT "own" FOREIGN KEY ("id") REFERENCES "public"."wells"("id");`)
  const entries = [{ idx: 0, when: 1, tag: '0001_tables', breakpoints: true }]
  mkdirSync(`${migrations}/meta`)
  writeFileSync(
    `${migrations}/meta/_journal.json`,
    JSON.stringify({ dialect: 'postgresql', entries }),
  )
  const lab = service(contract('lab', {}), sql({ migrations }), { handlers: {} })
  await using _ = await start(system('shop', { services: [lab] }), { DATABASE_URL: url })

  assert.deepEqual(await runSql(url, `select 'safe'::lab.grade`), [{ grade: 'safe' }])
})

function withTables(name: string, text: string, options: DatabaseOptions = {}) {
  const database = sql({ migrations: migration(text), ...options })
  return service(contract(name, {}), database, { handlers: {} })
}

test('two services can create the same extension', async () => {
  const services = [
    withTables('one', 'create extension citext; create table a (name citext)'),
    withTables('other', 'CREATE EXTENSION IF NOT EXISTS "citext"; create table b (name citext)'),
  ]
  await using _ = await start(system('shop', { services }), {
    DATABASE_URL: await freshPostgresUrl(),
  })
})

test('a service does not start with empty tables in place of existing ones', async () => {
  const url = await freshPostgresUrl()
  await runSql(url, 'create table users (id int)')
  const startWith = (options?: DatabaseOptions) =>
    start(
      system('shop', {
        services: [withTables('orders', 'create table "users" (id int)', options)],
      }),
      { DATABASE_URL: url },
    )

  await assert.rejects(startWith(), {
    message: /public\.users exists/,
    fix: /schemaName: 'public'/,
  })
  await (await startWith({ schemaName: 'orders' }))[Symbol.asyncDispose]()
  await assert.rejects(startWith({ schemaName: 'renamed' }), { fix: /schemaName: 'orders'/ })
})
