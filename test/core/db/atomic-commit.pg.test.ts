/**
 * A service is refused if it can write to a foreign table, because its retries would repeat the remote writes.
 * `test/failures/non-atomic-commit.pg.test.ts` shows the damage. These tests cover the detection.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { findNonAtomicWrites } from '../../../src/core/db/atomic-commit.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { foreignTableSql, migrationFolder, serveOrders } from '../../support/foreign-tables.ts'
import { column, numbered, open, script, shopWith } from '../../support/migrating.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const REFUSED = { code: 'HF_CONFIG_INVALID', message: /foreign table.*remote_payment/ }
const REPAIR = `alter foreign table remote_payment options (add updatable 'false', add truncatable 'false')`
const CHECKED = { subject: 'orders' }

test('a migration that adds the table is rolled back, and the previous release starts', async (t) => {
  const url = await freshPostgresUrl()
  const start = (...files: string[]) =>
    serveOrders(t, shopWith({ migrations: migrationFolder(t, ...files) }), url)

  await assert.rejects(start('select 1', foreignTableSql(url), 'select 3'), {
    ...REFUSED,
    message: /foreign table.*remote_payment.*from 0*2_\S+ on were rolled back/,
  })

  assert.deepEqual(await queryOnce(url, 'table pg_foreign_table'), [])
  await start('select 1')
})

test('a history that adds the table and later repairs it applies, and reads work', async () => {
  const url = await freshPostgresUrl()
  await using database = open(connectPostgres({ url }))
  const files = numbered(foreignTableSql(url), `insert into payment values ('a')`, REPAIR)

  const { applied } = await migrate(database, files, CHECKED)

  assert.equal(applied.filter(({ scope }) => scope === 'service').length, 3)
  assert.deepEqual(await column(database, 'table remote_payment'), ['a'])
})

test('a table that a file in steps has committed is refused until a later file repairs it', async () => {
  const url = await freshPostgresUrl()
  await using database = open(connectPostgres({ url }))
  const first = `${foreignTableSql(url)} create index concurrently payment_id on payment (id)`

  await assert.rejects(migrate(database, numbered(first), CHECKED), REFUSED)

  await migrate(database, numbered(first, 'select 2', REPAIR), CHECKED)
})

test('`holdfast migrate` and `holdfast doctor` name the table', async () => {
  const url = await freshPostgresUrl()
  await queryOnce(url, foreignTableSql(url))
  const environment = { HOLDFAST_SERVICES: 'orders', DATABASE_URL_ORDERS: url }

  const migrated = await runCli(['migrate', 'test/support/shop'], environment)
  const diagnosed = await runCli(['doctor', 'test/support/shop'], environment)

  assert.notEqual(migrated.code, 0)
  assert.match(migrated.errors, REFUSED.message)
  assert.match(diagnosed.out, /fail +orders +atomic-commit .*remote_payment/)
})

const GRANT = 'grant all on remote_payment to fdw_app;'
const OTHER = 'create role fdw_other; grant insert on remote_payment to fdw_other;'
const DEFINER = `create schema private; create function private.pay() returns trigger security definer
  language plpgsql as 'begin insert into remote_payment values (1); return null; end';`
const wrapperWith = (handler: string): string => `
  create foreign data wrapper extra ${handler}; create server extra foreign data wrapper extra;
  create foreign table extra () server extra; grant all on extra to fdw_app;`
const MISSING_LIBRARY = `
  create function gone() returns fdw_handler language c as 'file_fdw', 'file_fdw_handler';
  ${wrapperWith('handler gone')} update pg_proc set probin = 'gone' where proname = 'gone';`
/** A stand-in for the one column that the check reads. Citus also grants it to everyone. */
const CITUS = `
  create table pg_dist_partition (logicalrelid regclass); grant select on pg_dist_partition to public;
  alter table pg_dist_partition set schema pg_catalog;`
const DISTRIBUTED = `${CITUS} insert into pg_dist_partition values ('payment');`

const WRITABLE = {
  'a column privilege': 'grant update (id) on remote_payment to fdw_app',
  'the privilege to truncate': 'grant truncate on remote_payment to fdw_app',
  "a table that overrides its server's option": `${GRANT} alter server other options (updatable 'false');
    alter foreign table remote_payment options (updatable 'true')`,
  'a partition': `create table parent (id text) partition by list (id);
    alter table parent attach partition remote_payment default; grant insert on parent to fdw_app`,
  'a view of an inheritance parent': `create table parent (); alter table remote_payment inherit parent;
    create view v as table parent; grant delete on v to fdw_app`,
  'a rule': `create rule r as on insert to payment do also insert into remote_payment values (new.id);
    grant insert on payment to fdw_app`,
  'a tenant role': `${OTHER} grant fdw_other to fdw_app`,
  "another role that writes to Holdfast's tables": `${OTHER}
    create schema hf; create table hf.outbox (); grant insert on hf.outbox to fdw_other`,
  'a security definer function': `create function pay() returns void security definer
    language sql as 'insert into remote_payment values (1)'`,
  'a security definer trigger': `${DEFINER} grant insert on payment to fdw_app;
    create trigger pay after insert on payment execute function private.pay()`,
  'a table beside a wrapper without its library': `${MISSING_LIBRARY} ${GRANT}
    alter foreign data wrapper postgres_fdw no validator`,
}

const ACCEPTED = {
  'the privilege to read': 'grant select on remote_payment to fdw_app',
  'a read-only server': `${GRANT} alter server other options (updatable 'false')`,
  'a materialized view': `create materialized view m as table remote_payment with no data; grant all on m to fdw_app`,
  "another service's table and function": `${OTHER} ${DEFINER}`,
  file_fdw: `create extension file_fdw; ${wrapperWith('handler file_fdw_handler')}`,
  'a wrapper without a handler': wrapperWith(''),
  'a wrapper without its library': MISSING_LIBRARY,
  'Citus without tables': CITUS,
  "another service's Citus table": DISTRIBUTED,
}

test('a restricted role is refused only if it has a way to write', async (t) => {
  const url = await freshPostgresUrl()
  await using database = open(connectPostgres({ url }))
  await script(database, foreignTableSql(url))
  const check = (name: string, setup: string, expected: RegExp) =>
    t.test(name, async () => {
      const error = await database.transaction({ timeoutMs: 60_000 }, (tx) =>
        tx.savepoint(async () => {
          await tx.script(
            `create role fdw_app noinherit; ${setup}; set local session authorization fdw_app`,
          )
          return { keep: false, value: await findNonAtomicWrites(tx, 'orders') }
        }),
      )
      assert.match(error?.detail ?? 'accepted', expected)
    })

  for (const [name, setup] of Object.entries(WRITABLE))
    await check(`refuses ${name}`, setup, REFUSED.message)
  for (const [name, setup] of Object.entries(ACCEPTED))
    await check(`accepts ${name}`, setup, /^accepted$/)
  await check(
    'refuses a Citus table',
    `${DISTRIBUTED} grant insert on payment to fdw_app`,
    /Citus table.*: payment \(as fdw_app\)/,
  )
  await check(
    'refuses an unreadable Citus catalog',
    `${CITUS} revoke select on pg_dist_partition from public`,
    /cannot check for Citus/,
  )
})
