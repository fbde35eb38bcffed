/**
 * Services with restricted roles in one database: the documented recipes for migrations and restores work, and
 * each error names its remedy.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { serve } from 'holdfast/services'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { readMigrations } from '../../../src/services/host/migrations.ts'
import { diagnose } from '../../../src/cli/doctor/doctor.ts'
import { claimSchema } from '../../../src/core/db/schema-owner.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import type { Migration } from '../../../src/core/db/migrations/migration.ts'
import { postgresServers, requireServer } from '../../../tools/test/servers.ts'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl, pglite } from '../../support/databases.ts'
import { createRoles } from '../../support/documented-roles.ts'
import { column, numbered, open, queryInSimulation, shopWith } from '../../support/migrating.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { startPostgres } from '../../support/postgres-server.ts'
import { setStandbyNames } from '../../support/replication.ts'
import { ordersService, place, shop, startShop, waitForOrder } from '../../support/shop/shop.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'

function documented(page: string, pattern: RegExp): string {
  const text = pattern.exec(readFileSync(new URL(`../../../docs/${page}`, import.meta.url), 'utf8'))
  assert.ok(text !== null, `${page} lacks ${pattern}`)
  return text[0]
}

const CREATE_SCHEMA = documented(
  'services/migrations.md',
  /do \$\$ begin\s+if to_regnamespace[^`]+/,
)

/** What drizzle-kit 0.31 generates for the documented declarations. */
const GENERATED = `CREATE TYPE "lab"."grade" AS ENUM('safe', 'unsafe');--> statement-breakpoint
CREATE TABLE "lab"."samples" ("id" serial PRIMARY KEY NOT NULL, "well" text, "grade" "lab"."grade" NOT NULL);
CREATE TABLE "lab"."wells" ("id" text PRIMARY KEY NOT NULL);
ALTER TABLE "lab"."samples" ADD CONSTRAINT "samples_well_wells_id_fk" FOREIGN KEY ("well") REFERENCES "lab"."wells"("id");`

const INSERT = `insert into lab.samples (grade) values ('safe') returning id`

const roleOf = (url: string): string => new URL(url).username

async function migrateAs(url: string, service: string, files: readonly Migration[]): Promise<void> {
  await using database = open(connectPostgres({ url }))
  await claimSchema(database, service)
  await migrate(database, files, ALL_FEATURES)
}

/** Migrates `orders`, which has a migration role, next to `ledger`. */
async function deploy(url: string) {
  const ledger = (await createRoles(url, 'ledger')).service
  // The administrator of the later call owns the database.
  const roles = await createRoles(url, 'orders', { hasMigrator: true })
  const urls = { orders: roles.service, ledger }
  await migrateAs(roles.migrator, 'orders', await readMigrations(ordersService))
  return { urls, migrator: roles.migrator }
}

async function doctor(url: string, name: string): Promise<string> {
  const results = await diagnose(shop, { HOLDFAST_SERVICES: 'orders', DATABASE_URL_ORDERS: url })
  const found = results.find(({ check }) => check === name)
  return `${found?.status}: ${found?.detail} ${found && 'fix' in found ? found.fix : ''}`
}

/** Runs the blocks of a page that have these titles. */
async function runBlocks(
  page: string,
  titles: string[],
  variables: Record<string, string>,
): Promise<void> {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'holdfast-dump-'))
  const blocks = titles.map((title) => documented(page, RegExp(`# ${title}[^\`]+`)))
  const env = {
    ...variables,
    PATH: `${dirname(requireServer(...postgresServers()))}:/usr/bin:/bin`,
  }
  await promisify(execFile)('sh', ['-ec', blocks.join('')], { cwd: folder.path, env })
}

test('the recipe for drizzle-kit works embedded, simulated and with restricted roles', async () => {
  const files = numbered(CREATE_SCHEMA, GENERATED)
  const roles = await createRoles(await freshPostgresUrl(), 'lab', { hasMigrator: true })
  await using embedded = open(await pglite.fresh())
  await using folder = await mkdtempDisposable(join(tmpdir(), 'holdfast-recipe-'))
  for (const { number, sql } of files) await writeFile(join(folder.path, `000${number}_a.sql`), sql)

  await migrateAs(roles.migrator, 'lab', files)
  await migrate(embedded, files)

  assert.deepEqual(await queryOnce(roles.service, INSERT), [{ id: 1 }])
  assert.deepEqual(await column(embedded, INSERT), [1])
  const simulated = shopWith({ migrations: pathToFileURL(`${folder.path}/`) })
  assert.deepEqual(await queryInSimulation(simulated, INSERT, [1, 2]), [[{ id: 1 }], [{ id: 1 }]])
})

test('generated SQL that does not fit the schema points to the recipe', async () => {
  const url = await freshPostgresUrl()
  // This is the default from PostgreSQL 15 on. Without it, the first statement succeeds.
  await queryOnce(url, 'revoke create on schema public from public')
  const { service } = await createRoles(url, 'lab')

  for (const text of [
    `CREATE TYPE "public"."grade" AS ENUM('safe')`,
    'CREATE TABLE "samples" ("well" text REFERENCES "public"."wells"("id"))',
    'CREATE TABLE "samples" ("grade" "public"."grade")',
    'CREATE SCHEMA "lab"',
    'CREATE SCHEMA IF NOT EXISTS "lab"',
    'CREATE TABLE "missing"."wells" ()',
  ])
    await assert.rejects(migrateAs(service, 'lab', numbered(text)), {
      fix: /#a-schema-per-service/,
    })
})

test("the service's role is told to run the migrations as the migration role", async () => {
  const roles = await createRoles(await freshPostgresUrl(), 'lab', { hasMigrator: true })
  const expected = { code: 'HF_MIGRATION_FAILED', fix: /`holdfast migrate` as the migration role/ }
  const first = 'create table wells (id text)'

  await assert.rejects(migrateAs(roles.service, 'lab', numbered(first)), expected)
  await migrateAs(roles.migrator, 'lab', numbered(first))
  const index = 'create index concurrently wells_id on wells (id)'
  for (const next of ['create table other ()', 'alter table wells add depth int', index])
    await assert.rejects(migrateAs(roles.service, 'lab', numbered(first, next)), expected)

  await migrateAs(roles.migrator, 'lab', numbered(first, index))
})

test('a lost search path is named by a start, doctor and the other commands', async () => {
  const url = await freshPostgresUrl()
  const roles = await createRoles(url, 'orders', { hasMigrator: true })
  const environment = { HOLDFAST_SERVICES: 'orders', DATABASE_URL_ORDERS: roles.migrator }
  const fix = `alter role ${roleOf(roles.migrator)} set search_path = orders`
  await migrateAs(roles.migrator, 'orders', [])
  await queryOnce(url, `alter role ${roleOf(roles.migrator)} reset search_path`)

  await assert.rejects(migrateAs(roles.migrator, 'orders', []), { fix: RegExp(fix) })
  await queryOnce(url, `create schema hf authorization ${roleOf(roles.migrator)}`)
  for (const command of ['doctor', 'restored', 'migrate']) {
    const { code, out, errors } = await runCli([command, 'test/support/shop'], environment)
    assert.notEqual(code, 0)
    assert.ok(`${out}${errors}`.replaceAll(/\s+/g, ' ').includes(fix), `${out}${errors}`)
  }

  await queryOnce(url, fix)
  const { out } = await runCli(['migrate', 'test/support/shop', '--dry-run'], environment)
  assert.match(out, /1 pending\n {2}the service's: 0001_orders\.sql/)
})

test('doctor reports tables and sequences that the role cannot use', async () => {
  const { urls, migrator } = await deploy(await freshPostgresUrl())
  const role = roleOf(urls.orders)
  await queryOnce(
    migrator,
    `create table log (id serial); revoke update, delete on log from ${role}`,
  )
  assert.match(await doctor(urls.orders, 'privileges'), /^pass/)

  await queryOnce(migrator, `revoke all on orders, log_id_seq from ${role}`)

  const result = await doctor(urls.orders, 'privileges')
  assert.match(result, /^fail: .* on orders\.log_id_seq, orders\.orders Run/)
  await queryOnce(migrator, result.slice(result.indexOf('Run: ') + 'Run: '.length))
  assert.match(await doctor(urls.orders, 'privileges'), /^pass/)
})

test('the documented commands restore one service, and then the whole database', async (t) => {
  const url = await freshPostgresUrl()
  const { urls, migrator } = await deploy(url)
  const placeOrder = async (at: typeof urls, id: string): Promise<void> => {
    await using running = await startShop(at)
    await place(running, id)
    await waitForOrder(at, id)
  }
  await placeOrder(urls, 'a')
  const admin = migrator.replace('_migrator:', '_admin:')
  await queryOnce(url, `alter role ${roleOf(admin)} login password 'change-me'`)
  const target = await startPostgres()
  t.after(() => target.stop())
  const moved = (each: string): string =>
    Object.assign(new URL(each), { port: new URL(target.url).port, pathname: '/shop' }).href

  await runBlocks('services/backup-and-restore.md', ['Back up one', 'Restore one'], {
    MIGRATOR_URL: migrator,
    ADMIN_URL: admin,
  })
  await placeOrder(urls, 'b')
  await runBlocks('reference/postgres.md', ['Back up the roles', 'Restore the roles'], {
    OLD_ADMIN_URL: url,
    NEW_SERVER_URL: target.url,
    NEW_ADMIN_URL: moved(url),
  })

  await placeOrder({ orders: moved(urls.orders), ledger: moved(urls.ledger) }, 'c')
  await migrateAs(moved(migrator), 'orders', [
    ...(await readMigrations(ordersService)),
    { number: 2, name: 'later', sql: 'create table later ()' },
  ])
  assert.equal((await queryOnce(moved(urls.orders), 'table orders')).length, 3)
  assert.match(await doctor(moved(urls.orders), 'privileges'), /^pass/)
})

test('a start that waits for a missing standby names the setting', async (t) => {
  const server = await startPostgres()
  t.after(() => server.stop())
  await queryOnce(server.url, 'create database ledger')
  const ledger = Object.assign(new URL(server.url), { pathname: '/ledger' }).href
  const urls = { orders: server.url, ledger }
  await (await startShop(urls)).drain()
  await setStandbyNames(server.url, 'missing')

  await assert.rejects(startShop(urls), { fix: /synchronous_standby_names set/ })
})

test('public clients get no advice for operators, and the shutdown delay is logged', async (t) => {
  const url = await freshPostgresUrl()
  const { urls, migrator } = await deploy(url)
  await queryOnce(
    migrator,
    `create function refuse() returns trigger language plpgsql as $$ begin raise disk_full; end $$;
     create trigger refuse before insert on orders execute function refuse()`,
  )
  const details: string[] = []
  const running = await serve(shop, {
    environment: {
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '30000',
      HOLDFAST_SHUTDOWN_DELAY_MS: '10',
      DATABASE_URL_ORDERS: urls.orders,
      DATABASE_URL_LEDGER: urls.ledger,
    },
    onTelemetry: (each) => void (each.type === 'lifecycle' && details.push(each.detail)),
  })
  t.after(() => running.drain())

  const headers = { 'content-type': 'application/json' }
  const body = await fetch(`${running.origin}/orders`, {
    method: 'POST',
    headers,
    body: '{"id":"a"}',
  }).then((response) => response.text())
  await running.drain()

  assert.match(body, /"code":"HF_DB_FULL".*"fix":"Retry later/)
  assert.doesNotMatch(body, /disk|database/)
  assert.ok(details.some((each) => each.includes('still serving for 10 ms')))
})
