/**
 * A service has only the tables of the features that it uses, and can add or remove a feature during a
 * rolling deploy. Tests cite the invariants of `core/schema/framework-migrations.ts`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow, schedule } from 'holdfast'
import { contract, query, service, type Service, sql, system } from 'holdfast/services'
import { leader } from 'holdfast/leaders'
import { z } from 'zod'
import { assembleHost } from '../../../src/serve/assemble-host.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { migrate, migrationStatus } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { serviceContextOf, type ServiceHost } from '../../../src/services/host/host.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines, freshPostgresUrl, postgres } from '../../support/databases.ts'
import { createRoles } from '../../support/documented-roles.ts'
import { eventually } from '../../support/eventually.ts'
import { ManualNetwork } from '../../support/manual-world.ts'
import { holdfast } from '../../support/holdfast.ts'
import { ALL_TABLES, tablesFor } from '../../../src/serve/extensions.ts'
import { selectTables } from '../../../src/core/runtime/table-set.ts'

const world = {
  clock: nodeClock,
  timers: nodeTimers,
  random: nodeRandom,
  network: new ManualNetwork(),
}
const orders = contract('orders', {})
const db = sql({ migrations: new URL('./none/', import.meta.url) })
const cooling = workflow(orders, db, {
  name: 'cooling',
  input: z.object({ id: z.string() }),
  id: ({ id }) => id,
  run: (w) => w.sleep('wait', '1h'),
})

const plain = service(orders, db, { handlers: {} })
const withWorkflow = service(orders, db, { handlers: {}, workflows: [cooling] })
const withSchedule = service(orders, db, {
  handlers: {},
  schedules: [schedule({ name: 'report', cron: '@yearly', run: () => {} })],
})
const withLeader = service(orders, db, {
  handlers: {},
  leaders: [leader('sweep', { every: '1h' }, () => {})],
})
const withReplicaQuery = service(
  contract('orders', {
    count: query({ input: z.object({}), output: z.int(), freshness: 'eventual' }),
  }),
  db,
  { handlers: { count: () => 0 } },
)

const optionsFor = (release: Service) => ({
  features: tablesFor({ service: release, hasReplicas: false }),
})

async function listTables(database: Database): Promise<readonly string[]> {
  const { rows } = await database.query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'hf' order by 1`,
  )
  return rows.map(({ name }) => name)
}

/** Starts an instance. Disposing of it drains it. */
async function start(release: Service, url: string): Promise<ServiceHost & AsyncDisposable> {
  const host = assembleHost({
    service: release,
    system: system('shop', { services: [release] }),
    world,
    connections: connectPostgres({ url, poolSize: 4 }),
    migrations: [],
    resolve: () => [],
    onTelemetry: (event) => {
      if (event.type === 'error') errors.push(event.error)
    },
  })
  await host.start().catch(async (error: unknown) => {
    await host.drain()
    throw error
  })
  return { ...host, [Symbol.asyncDispose]: () => host.drain() }
}

const errors: unknown[] = []

async function migrateAs(url: string, release: Service): Promise<void> {
  const database = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  try {
    await migrate(database, [], optionsFor(release))
  } finally {
    await database.close()
  }
}

for (const engine of engines) {
  test(`${engine.name}: feature-tables-are-never-dropped: each feature adds only its own tables, and a later release keeps them`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    const addedBy = async (release: Service): Promise<readonly string[]> => {
      const before = await listTables(database)
      await migrate(database, [], optionsFor(release))
      const after = await listTables(database)
      assert.deepEqual(
        before.filter((name) => !after.includes(name)),
        [],
      )
      return after.filter((name) => !before.includes(name))
    }

    const core = await addedBy(plain)

    // The host adds one more, `hf.owner`. Six are the work queue of the events, and one holds notifications.
    assert.ok(core.length + 1 <= 22, core.join())
    assert.deepEqual(await addedBy(withLeader), ['leader', 'token_epoch'])
    assert.deepEqual(await addedBy(withReplicaQuery), ['heartbeat'])
    assert.ok((await addedBy(withSchedule)).every((name) => name.startsWith('job')))
    assert.ok((await addedBy(withWorkflow)).every((name) => /^(job|workflow)/.test(name)))
    assert.deepEqual(await addedBy(plain), [])
  })

  test(`${engine.name}: each feature can be migrated with only those that it requires`, async () => {
    for (const feature of ALL_TABLES) {
      await using fresh = await engine.fresh()
      const features = selectTables(ALL_TABLES, [feature])

      const { applied } = await migrate(openDatabase(fresh, world), [], { features })

      const fileNames = feature.migrations.map(
        ({ number, name }) => `${String(number).padStart(4, '0')}_${name}.sql`,
      )
      assert.equal(fileNames[0], `0001_${feature.name}.sql`)
      assert.deepEqual(
        applied.slice(-fileNames.length).map(({ fileName }) => fileName),
        fileNames,
      )
    }
  })

  test(`${engine.name}: every table has the primary key by which a partial restore is recognized`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [], ALL_FEATURES)

    const { rows } = await database.query(`
      select relname from pg_class c where relnamespace = 'hf'::regnamespace and relkind = 'r'
        and not exists (select from pg_index where indrelid = c.oid and indisprimary)`)

    assert.deepEqual(rows, [])
  })

  test(`${engine.name}: feature-tables-are-never-dropped, unknown-features-are-newer: an unused feature is still upgraded, and an unknown one is newer`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    const first = { number: 1, name: 'jobs', sql: 'create table hf.job (id text primary key)' }
    const second = { number: 2, name: 'job_priority', sql: 'alter table hf.job add priority int' }
    const unused = [{ name: 'jobs', migrations: [first, second], isUsed: false }]
    await migrate(database, [], { features: [{ name: 'jobs', migrations: [first], isUsed: true }] })

    const { newer } = await migrate(database, [])
    const { pending } = await migrationStatus(database, [], unused)
    const { applied } = await migrate(database, [], { features: unused })

    assert.deepEqual(newer, [{ scope: 'hf', fileName: '0001_jobs.sql' }])
    assert.deepEqual(pending, [{ scope: 'hf', fileName: '0002_job_priority.sql' }])
    assert.deepEqual(applied, pending)
  })
}

const openRoles = async () => {
  errors.length = 0
  return createRoles(await freshPostgresUrl(), 'orders', { hasMigrator: true })
}

test('a restricted role starts a release that adds a feature once the migrator has run', async () => {
  const roles = await openRoles()
  await migrateAs(roles.migrator, plain)
  await using old = await start(plain, roles.service)

  for (const [release, file] of [
    [withSchedule, /0001_jobs\.sql/],
    [withLeader, /0001_leaders\.sql/],
    [withWorkflow, /0001_workflows\.sql/],
  ] as const) {
    await assert.rejects(start(release, roles.service), {
      code: 'HF_MIGRATION_FAILED',
      message: file,
    })
    await migrateAs(roles.migrator, release)
    await using next = await start(release, roles.service)
    assert.ok((await next.inspect()).database)
  }

  assert.ok((await old.inspect()).database)
  await using withoutAny = await start(plain, roles.service)
  assert.ok((await withoutAny.inspect()).database)
  assert.deepEqual(errors, [])
})

test('adding a feature waits for no transaction of the previous release', async () => {
  await using fresh = await postgres.fresh()
  const database = openDatabase(fresh, world)
  await migrate(database, [])

  for (const { name } of ALL_TABLES) {
    const features = ALL_FEATURES.features.map((each) => ({
      ...each,
      isUsed: each.name === name,
    }))
    const tables = (await listTables(database)).map((table) => `hf.${table}`)
    const writer = await fresh.acquire(5_000)
    await writer.script(`begin; lock table ${tables.join(', ')} in row exclusive mode`)
    try {
      await migrate(database, [], { features })
    } finally {
      writer.release({ broken: true })
    }
  }
})

test('new-database-gets-tables-together: the previous release can restart while the release that adds workflows is running them', async () => {
  const roles = await openRoles()
  await migrateAs(roles.migrator, plain)
  await migrateAs(roles.migrator, withWorkflow)
  await using next = await start(withWorkflow, roles.service)
  await holdfast.in(serviceContextOf(next).database).workflows.start(cooling, { id: 'a' })

  await using restarted = await start(plain, roles.service)

  assert.equal((await restarted.inspect()).phase, 'ready')
})

test('feature-tables-are-never-dropped, new-database-gets-tables-together: a release that removes the last workflow leaves its runs, and still measures them', async () => {
  const roles = await openRoles()
  await migrateAs(roles.migrator, withWorkflow)
  await using old = await start(withWorkflow, roles.service)
  const { database } = serviceContextOf(old)
  await holdfast.in(database).workflows.start(cooling, { id: 'a' })
  const has = async (status: string): Promise<boolean> =>
    (await database.query('select from hf.job where status = $1', [status])).rowCount === 1
  await eventually(() => has('scheduled'), 'the run waits')

  await using next = await start(plain, roles.service)

  const { phase, database: measured } = await next.inspect()
  assert.deepEqual([phase, measured?.jobs?.map(({ scheduled }) => scheduled)], ['ready', [1]])
})
