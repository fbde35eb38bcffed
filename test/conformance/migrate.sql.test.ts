/**
 * Tests migrations on every engine: applying each file once, rejecting invalid files, and running
 * in several processes concurrently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { Database } from '../../src/core/db/database.ts'
import type { Migration } from '../../src/core/db/migrations/migration.ts'
import { migrate, migrationStatus } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { CORE_MIGRATIONS } from '../../src/core/schema/core-migrations.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { engines, postgres } from '../support/databases.ts'
import { ManualNetwork } from '../support/manual-world.ts'
import { paymentsService, paymentsSystem } from '../support/payments.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const first: Migration = { number: 1, name: 'orders', sql: 'create table orders (id text);\n' }
const second: Migration = { number: 2, name: 'cents', sql: 'alter table orders add cents int' }
const HF = CORE_MIGRATIONS.map(({ number, name }) => ({
  scope: 'hf',
  fileName: `${String(number).padStart(4, '0')}_${name}.sql`,
}))

const failsWith = (code: string, pattern: RegExp) => (error: unknown) => {
  assert.ok(isHoldfastError(error), String(error))
  assert.equal(error.code, code)
  assert.match(error.message, pattern)
  return true
}

function testOnEachEngine(name: string, check: (database: Database) => Promise<void>): void {
  for (const engine of engines) {
    test(`${engine.name}: ${name}`, async () => {
      await using fresh = await engine.fresh()
      await check(openDatabase(fresh, world))
    })
  }
}

async function listTables(database: Database): Promise<string[]> {
  const { rows } = await database.query<{ name: string }>(
    `select table_schema || '.' || table_name as name from information_schema.tables
      where table_schema in ('hf', 'public') order by 1`,
  )
  return rows.map(({ name }) => name)
}

testOnEachEngine(
  "the framework's migrations run first, and each file is applied once",
  async (database) => {
    const { applied } = await migrate(database, [first])
    const { applied: again } = await migrate(database, [first, second])

    assert.deepEqual(applied, [...HF, { scope: 'service', fileName: '0001_orders.sql' }])
    assert.deepEqual(again, [{ scope: 'service', fileName: '0002_cents.sql' }])
    assert.deepEqual(await listTables(database), [
      'hf.accepted_token',
      'hf.active_subscription',
      'hf.audit',
      'hf.cancelable_event',
      'hf.idempotency_scope',
      'hf.inbox',
      'hf.lease',
      'hf.lifeline',
      'hf.migration',
      'hf.migration_progress',
      'hf.notification',
      'hf.outbox',
      'hf.override',
      'hf.quota',
      'hf.restore',
      'hf.shard_bucket',
      'hf.subscription',
      'hf.waiting_event',
      'hf.waiting_event_breaker',
      'hf.waiting_event_rate',
      'hf.waiting_event_start',
      'hf.waiting_event_turn',
      'public.orders',
    ])
  },
)

testOnEachEngine(
  'migrationStatus lists pending migrations without changing the database',
  async (database) => {
    const before = await migrationStatus(database, [first])
    assert.deepEqual(await listTables(database), [])
    await migrate(database, [first])
    const after = await migrationStatus(database, [first, second])

    assert.deepEqual(before, {
      applied: [],
      newer: [],
      pending: [...HF, { scope: 'service', fileName: '0001_orders.sql' }],
    })
    assert.deepEqual(after.pending, [{ scope: 'service', fileName: '0002_cents.sql' }])
    assert.equal(after.applied.length, HF.length + 1)
  },
)

testOnEachEngine(
  'applied-files-are-immutable: an applied file that has changed is rejected, and the error names it',
  async (database) => {
    await migrate(database, [first])
    const changed = { ...first, sql: 'create table orders (id uuid);\n' }

    await assert.rejects(
      migrate(database, [changed]),
      failsWith('HF_MIGRATION_CHANGED', /0001_orders\.sql/),
    )
    await assert.rejects(
      migrationStatus(database, [changed]),
      failsWith('HF_MIGRATION_CHANGED', /0001/),
    )
  },
)

testOnEachEngine(
  'newer-migrations-are-tolerated: an older release starts on a newer schema and reports the newer migrations',
  async (database) => {
    await migrate(database, [first, second])
    await database.query(
      `insert into hf.migration (scope, number, name, checksum) values ('hf', 9999, 'later', '')`,
    )

    const older = await migrate(database, [first])
    const status = await migrationStatus(database, [first])

    assert.deepEqual(older, {
      applied: [],
      adopted: [],
      newer: [
        { scope: 'hf', fileName: '9999_later.sql' },
        { scope: 'service', fileName: '0002_cents.sql' },
      ],
    })
    assert.deepEqual(status.pending, [])
    assert.equal(status.applied.length, HF.length + 3)
  },
)

if (engines.includes(postgres)) {
  test('newer-migrations-are-tolerated: a host that is older than its schema reports this in its ready event', async () => {
    await using fresh = await postgres.fresh()
    await migrate(openDatabase(fresh, world), [first, second])
    const service = paymentsService()
    const telemetryEvents: TelemetryEvent[] = []
    const host = assembleHost({
      service,
      system: paymentsSystem(service),
      world: { ...world, network: new ManualNetwork() },
      connections: fresh,
      migrations: [first],
      resolve: (target) => `http://${target}:1`,
      onTelemetry: (event) => telemetryEvents.push(event),
    })

    await host.start()
    await host.drain()

    const ready = telemetryEvents.find(
      (each) => each.type === 'lifecycle' && each.phase === 'ready',
    )
    assert.ok(ready?.type === 'lifecycle')
    assert.equal(
      ready.detail,
      'migrations applied: none; by a newer release: service/0002_cents.sql',
    )
  })
}

testOnEachEngine(
  'applied-files-are-immutable: a missing applied file and an out-of-order file are both rejected',
  async (database) => {
    const third: Migration = { number: 3, name: 'third', sql: 'select 1' }
    await migrate(
      database,
      [second].map((each) => ({ ...each, sql: 'select 1' })),
    )

    await assert.rejects(
      migrate(database, [third]),
      failsWith('HF_MIGRATION_INVALID', /0002_cents\.sql.*missing/),
    )
    await assert.rejects(
      migrate(database, [first]),
      failsWith('HF_MIGRATION_INVALID', /0001_orders\.sql is out of order: migration 2/),
    )
    await assert.rejects(
      migrate(database, [first, { ...second, sql: 'select 1' }]),
      failsWith('HF_MIGRATION_INVALID', /0001_orders\.sql is out of order: migration 2/),
    )
  },
)

testOnEachEngine(
  'failed-file-leaves-no-changes: a failing file is rolled back, and the error gives the line number',
  async (database) => {
    const broken: Migration = {
      number: 2,
      name: 'broken',
      sql: '-- 漢字 🌊\ncreate table half (a int);\n\nselect *\n  form orders;\n',
    }

    await assert.rejects(
      migrate(database, [first, broken]),
      failsWith('HF_MIGRATION_FAILED', /0002_broken\.sql, line 5: syntax error.*SQLSTATE 42601/),
    )
    assert.ok(!(await listTables(database)).includes('public.half'))
    assert.ok(
      (await listTables(database)).includes('public.orders'),
      'earlier migrations must stay applied',
    )
  },
)

testOnEachEngine(
  'migrations-apply-at-most-once: a file that would end its transaction is not run, so that restarts cannot repeat it',
  async (database) => {
    const table = { ...first, sql: 'create table price as select 1 as cents' }
    const update = 'update price set cents = cents * 100'
    const scripts = [
      `-- Convert to cents.\nbegin; ${update}; commit;`,
      `select 1; rollback; ${update}`,
      `vacuum price; ${update}; commit and chain`,
    ]

    for (const sql of scripts) {
      const error = await migrate(database, [table, { number: 2, name: 'cents', sql }]).catch(
        (cause: unknown) => cause,
      )
      assert.deepEqual((await database.query('table price')).rows, [{ cents: 1 }])
      assert.ok(failsWith('HF_MIGRATION_INVALID', /ends its transaction/)(error))
    }
  },
)

testOnEachEngine(
  'migration-settings-are-reset: settings that a file changes do not affect the next file or handlers',
  async (database) => {
    const settings = async (): Promise<unknown[]> => {
      const { rows } = await database.query(
        `select name, setting from pg_settings where name not like 'plpgsql.%'
         union all select 'user', current_user order by 1`,
      )
      return rows
    }
    const dumped: Migration = {
      ...first,
      // Typical settings from `pg_dump` output and from a file that loads data with triggers
      // disabled.
      sql: `select pg_catalog.set_config('search_path', '', false); set statement_timeout = 0;
      set session_replication_role = replica; create table public.orders (id text);
      set role pg_monitor`,
    }
    const before = await settings()

    await migrate(database, [dumped, second])

    assert.deepEqual(await settings(), before)
  },
)

if (engines.includes(postgres)) {
  test('postgres: migrations-apply-at-most-once: eight concurrent processes apply each file once', async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)

    const applied = await Promise.all(
      Array.from({ length: 8 }, () => migrate(database, [first, second])),
    )

    assert.equal(applied.flatMap((each) => each.applied).length, HF.length + 2)
    assert.equal((await migrationStatus(database, [first, second])).pending.length, 0)
  })
}
