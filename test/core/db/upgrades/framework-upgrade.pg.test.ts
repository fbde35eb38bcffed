/** Tests cite the invariants of `framework-upgrade.ts` and `framework-migrations.ts` in `core/db/migrations`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { verifyFrameworkVersion } from '../../../../src/core/schema/framework-migrations.ts'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { createRoles } from '../../../support/documented-roles.ts'
import { open } from '../../../support/migrating.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { startPostgres } from '../../../support/postgres-server.ts'
import { waitForRow } from '../../../support/shop/shop.ts'
import { holdOpen, jobsWith, NEXT, upgrade, waitingFor } from './next-version.ts'

const column = 'alter table hf.job add note text'
const index = 'create index concurrently job_note on hf.job (note)'
const indexed = `${column}; ${index}`
const VALID_INDEX = `select from pg_index where indexrelid::regclass::text ~ 'job_note' and indisvalid`
const BREAKING = { column, [`drop_needs_${NEXT}`]: 'alter table hf.job drop progress' }

async function migratedUrl(): Promise<string> {
  const url = await freshPostgresUrl()
  await upgrade(url, {})
  return url
}

test('first-tables-commit-together: a new database gets all migrations in one transaction', async () => {
  const url = await freshPostgresUrl()

  await upgrade(url, { ...BREAKING, index: `begin; select 1; commit; ${index}` })

  assert.equal((await queryOnce(url, 'select distinct xmin::text from hf.migration')).length, 1)
  assert.equal((await queryOnce(url, VALID_INDEX)).length, 1)
})

test('instances that start together upgrade a schema once, as its migration role', async () => {
  const roles = await createRoles(await freshPostgresUrl(), 'orders', { hasMigrator: true })
  await upgrade(roles.migrator, {})
  await assert.rejects(upgrade(roles.service, { indexed }), { fix: /as the migration role/ })

  const counts = await Promise.all([1, 2, 3].map(() => upgrade(roles.migrator, { indexed })))

  assert.deepEqual(
    counts.filter((count) => count > 0),
    [1],
  )
  assert.equal((await queryOnce(roles.service, VALID_INDEX)).length, 1)
  assert.equal(await upgrade(roles.service, { indexed }), 0)
})

test('the previous version writes and starts during an index build, which can be resumed', async () => {
  const url = await migratedUrl()
  {
    await using _ = await holdOpen(url, 'set transaction isolation level repeatable read; select 1')
    const interrupted = assert.rejects(upgrade(url, { indexed }))
    await waitForRow(url, waitingFor('virtualxid'))

    await queryOnce(url, 'delete from hf.job')
    assert.equal(await upgrade(url, {}), 0)

    await queryOnce(
      url,
      `select pg_cancel_backend(pid) from (${waitingFor('virtualxid')}) as build`,
    )
    await interrupted
  }

  assert.equal(await upgrade(url, { indexed }), 1)
  assert.equal((await queryOnce(url, VALID_INDEX)).length, 1)
})

test('upgrades-commit-one-by-one: a migration that never gets its lock fails, and earlier ones stay applied', async () => {
  const url = await migratedUrl()
  const later = { first: 'alter table hf.job_start add note text', indexed }
  {
    await using _ = await holdOpen(url, 'table hf.job')
    await assert.rejects(upgrade(url, later, 6_000), {
      code: 'HF_MIGRATION_FAILED',
      detail: /indexed.sql could not lock its tables/,
    })
  }

  assert.equal(await upgrade(url, later), 1)
})

test('a long autovacuum gives way to a migration', async (t) => {
  const slow = ['autovacuum_vacuum_cost_limit=1', 'autovacuum_vacuum_cost_delay=100']
  const server = await startPostgres(['autovacuum_naptime=1'])
  t.after(() => server.stop())
  const { url } = server
  await upgrade(url, {})
  await queryOnce(
    url,
    `alter table hf.job set (fillfactor=10, ${slow.join()});
     insert into hf.job (name, tenant, id, status) select '', '', gen_random_uuid(), '' from generate_series(1, 10000)`,
  )
  await waitForRow(url, `select from pg_stat_progress_vacuum where relid = 'hf.job'::regclass`)

  assert.equal(await upgrade(url, { column }, 10_000), 1)
})

test('breaking-migrations-name-their-minimum, breaking-migration-awaits-its-minimum: a breaking migration accepts only the version before it', async () => {
  const url = await migratedUrl()
  const code = 'HF_MIGRATION_INCOMPATIBLE'

  await assert.rejects(upgrade(url, BREAKING), { code, fix: /one minor version at a time/ })
  assert.equal(await upgrade(url, { column }), 1)
  assert.equal(await upgrade(url, BREAKING), 1)

  assert.equal(await upgrade(url, { column }), 0)
  await assert.rejects(upgrade(url, {}), { code, detail: /a newer version has applied/ })
  const environment = { HOLDFAST_SERVICES: 'orders', DATABASE_URL_ORDERS: url }
  const { errors } = await runCli(['jobs', 'list', 'test/support/in-flight'], environment)
  assert.match(errors, /a newer version has applied/)
})

test('a command of a newer version refuses tables that it has not migrated', async () => {
  await using database = open(connectPostgres({ url: await migratedUrl() }))

  await verifyFrameworkVersion(database, jobsWith({}))
  await assert.rejects(verifyFrameworkVersion(database, jobsWith({ column })), {
    fix: /holdfast migrate/,
  })
})
