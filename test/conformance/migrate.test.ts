/**
 * Migrations on every engine: what is applied once, what is refused, and several processes at once.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { createServiceHost } from '../../packages/holdfast/src/host/index.ts'
import type { TelemetryEvent } from '../../packages/holdfast/src/telemetry/index.ts'
import {
  type Database,
  type Migration,
  migrate,
  migrationStatus,
  openDatabase,
} from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { engines, postgres } from '../support/databases.ts'
import { ManualNetwork } from '../support/manual-world.ts'
import { paymentsService, paymentsSystem } from '../support/payments.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const first: Migration = { number: 1, name: 'orders', sql: 'create table orders (id text);\n' }
const second: Migration = { number: 2, name: 'cents', sql: 'alter table orders add cents int' }
const HF = [{ scope: 'hf', fileName: '0001_initial.sql' }]

const failsWith = (code: string, words: RegExp) => (error: unknown) => {
  assert.ok(isHoldfastError(error), String(error))
  assert.equal(error.code, code)
  assert.match(error.message, words)
  return true
}

function onEach(name: string, check: (database: Database) => Promise<void>): void {
  for (const engine of engines) {
    test(`${engine.name}: ${name}`, async () => {
      await using fresh = await engine.fresh()
      await check(openDatabase(fresh, world))
    })
  }
}

async function tables(database: Database): Promise<string[]> {
  const { rows } = await database.query<{ name: string }>(
    `select table_schema || '.' || table_name as name from information_schema.tables
      where table_schema in ('hf', 'public') order by 1`,
  )
  return rows.map(({ name }) => name)
}

onEach("the framework's tables come first, each file is applied once", async (database) => {
  const { applied } = await migrate(database, [first])
  const { applied: again } = await migrate(database, [first, second])

  assert.deepEqual(applied, [...HF, { scope: 'service', fileName: '0001_orders.sql' }])
  assert.deepEqual(again, [{ scope: 'service', fileName: '0002_cents.sql' }])
  assert.deepEqual(await tables(database), [
    'hf.active_subscription',
    'hf.inbox',
    'hf.lease',
    'hf.migration',
    'hf.outbox',
    'hf.quota',
    'hf.subscription',
    'public.orders',
  ])
})

onEach('the status changes nothing and tells what would be applied', async (database) => {
  const before = await migrationStatus(database, [first])
  assert.deepEqual(await tables(database), [])
  await migrate(database, [first])
  const after = await migrationStatus(database, [first, second])

  assert.deepEqual(before, {
    applied: [],
    pending: [...HF, { scope: 'service', fileName: '0001_orders.sql' }],
  })
  assert.deepEqual(after.pending, [{ scope: 'service', fileName: '0002_cents.sql' }])
  assert.equal(after.applied.length, HF.length + 1)
})

onEach('M2: an applied file that changed is refused by name', async (database) => {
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
})

onEach(
  'M5: an older release starts on the tables of a newer one, and names them',
  async (database) => {
    await migrate(database, [first, second])
    await database.query(
      `insert into hf.migration (scope, number, name, checksum) values ('hf', 9999, 'later', '')`,
    )

    const older = await migrate(database, [first])
    const status = await migrationStatus(database, [first])

    assert.deepEqual(older, {
      applied: [],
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
  test('M5: a host that is older than its tables says so when it is ready', async () => {
    await using fresh = await postgres.fresh()
    await migrate(openDatabase(fresh, world), [first, second])
    const service = paymentsService()
    const facts: TelemetryEvent[] = []
    const host = createServiceHost({
      service,
      system: paymentsSystem(service),
      world: { ...world, network: new ManualNetwork() },
      connections: fresh,
      migrations: [first],
      resolve: (target) => `http://${target}:1`,
      onTelemetry: (fact) => facts.push(fact),
    })

    await host.start()
    await host.drain()

    const ready = facts.find((each) => each.type === 'lifecycle' && each.phase === 'ready')
    assert.ok(ready?.type === 'lifecycle')
    assert.equal(
      ready.detail,
      'migrations applied: none; by a newer release: service/0002_cents.sql',
    )
  })
}

onEach(
  'M2: an applied file that is missing, and one that comes too late, are refused',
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

onEach('M3: a failing file names its line and leaves nothing behind', async (database) => {
  const broken: Migration = {
    number: 2,
    name: 'broken',
    sql: '-- 漢字 🌊\ncreate table half (a int);\n\nselect *\n  form orders;\n',
  }

  await assert.rejects(
    migrate(database, [first, broken]),
    failsWith('HF_MIGRATION_FAILED', /0002_broken\.sql, line 5: syntax error.*SQLSTATE 42601/),
  )
  assert.ok(!(await tables(database)).includes('public.half'))
  assert.ok((await tables(database)).includes('public.orders'), 'what came before stays')
})

onEach(
  'M3: a file that commits by itself is refused, and says that it had an effect',
  async (database) => {
    const committing = { ...first, sql: 'create table orders (id text); commit; select 1' }

    await assert.rejects(migrate(database, [committing]), (error) => {
      assert.ok(isHoldfastError(error) && error.effect === 'unknown')
      return failsWith('HF_MIGRATION_FAILED', /ends its transaction/)(error)
    })
  },
)

onEach(
  'M4: what a file sets ends with it, for the next file and for handlers',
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
      // As `pg_dump` begins, and as a file that is to load data without its triggers.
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
  test('postgres: M1: eight processes at once apply each file once', async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)

    const applied = await Promise.all(
      Array.from({ length: 8 }, () => migrate(database, [first, second])),
    )

    assert.equal(applied.flatMap((each) => each.applied).length, HF.length + 2)
    assert.equal((await migrationStatus(database, [first, second])).pending.length, 0)
  })
}

onEach('a database with pre-release tables is rejected with instructions', async (database) => {
  await migrate(database, [])
  await database.query(`update hf.migration set name = 'lease_outbox_inbox' where scope = 'hf'`)
  const isExplained = failsWith('HF_MIGRATION_CHANGED', /pre-release/)
  await assert.rejects(migrate(database, []), isExplained)
  await assert.rejects(migrationStatus(database, []), { fix: /delete the \.holdfast directory/ })
})
