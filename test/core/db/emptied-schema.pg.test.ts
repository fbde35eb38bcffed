/** A schema-only copy or a truncated database starts, and a partial restore does not (`core/db/emptied-schema.ts`). */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { Client } from 'pg'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { REINITIALIZED_MESSAGE } from '../../../src/core/db/emptied-schema.ts'
import { CORE_MIGRATIONS } from '../../../src/core/schema/core-migrations.ts'
import { TokenEpoch } from '../../../src/extensions/leaders/token-epoch.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { createRoles } from '../../support/documented-roles.ts'
import { greet, startGreeter } from '../../support/greeter/jobs.ts'
import { finishWork, freshUrls, start } from '../../support/in-flight/rig.ts'
import { column, numbered, open } from '../../support/migrating.ts'
import { dumpDatabase } from '../../support/pg-dump.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { withPrismaJobs } from '../../support/prisma-transaction.ts'
import { place, waitForRow } from '../../support/shop/shop.ts'
import { jobsWith, waitingFor } from './upgrades/next-version.ts'

const GREETED = 'create table public.greeted (name text)'

/** It is repeated if it loses a deadlock with a running worker. */
const TRUNCATE_ALL = `do $$ begin for attempt in 1..10 loop begin
    execute (select 'truncate ' || string_agg(relid::regclass::text, ', ') || ' restart identity cascade' from pg_stat_user_tables);
    return;
  exception when deadlock_detected then null; end; end loop; raise 'always deadlocked'; end $$`

const THREE_SCHEMAS = readFileSync('test/golden/stored-database/0.3.sql', 'utf8').replaceAll(
  /^INSERT INTO .*/gm,
  '',
)

let workerDump: Promise<string> | undefined

async function load(sql: string): Promise<string> {
  const url = await freshPostgresUrl()
  await queryOnce(url, sql)
  return url
}

/** Returns a new schema-only copy of a worker's database. */
async function copyOfWorker(): Promise<string> {
  workerDump ??= load(GREETED).then(async (url) => {
    await (await startGreeter(url)).drain()
    return dumpDatabase(url, '--schema-only', '--no-comments')
  })
  return load(await workerDump)
}

const waitForGreeting = (url: string, name: string) =>
  waitForRow(url, `select from greeted where name = '${name}'`)

/** Returns the statements that hide an object, and that bring it back. */
const rename = (what: string, name: string, rest = '') =>
  [
    `alter ${what}${name} ${rest} rename to other`,
    `alter ${what}other ${rest} rename to ${name}`,
  ] as const

async function assertRefused(url: string, detail: RegExp): Promise<void> {
  await assert.rejects(
    startGreeter(url).then((worker) => worker.drain()),
    { code: 'HF_DB_RESTORE_INCOMPLETE', detail },
  )
}

describe('an emptied schema', { concurrency: 4 }, () => {
  test('a service continues after a truncation, and starts on a copy without repeating its migrations', async () => {
    const urls = await freshUrls()
    {
      await using running = await start(urls)
      await queryOnce(urls.orders, TRUNCATE_ALL)
      await place(running, 'b')
      await waitForRow(urls.ledger, `select from effect where line = 'b booked'`)
      await waitForRow(urls.orders, `select from hf.migration, hf.owner where scope = 'service'`)
    }
    await queryOnce(urls.ledger, TRUNCATE_ALL)
    const orders = await load(await dumpDatabase(urls.orders, '--schema-only'))

    await finishWork({ ...urls, orders })
  })

  test('of several workers that start at once on a copy, one initializes it and logs that', async () => {
    const url = await copyOfWorker()
    await using stack = new AsyncDisposableStack()

    const workers = await Promise.all([1, 2, 3].map(async () => stack.use(await startGreeter(url))))

    assert.equal(workers.filter(({ logs }) => logs.includes(REINITIALIZED_MESSAGE)).length, 1)
    await workers[0]?.jobs.enqueue(greet, 'ada')
    await waitForGreeting(url, 'ada')
  })

  test('jobs that are enqueued before the next start are kept', async () => {
    const url = await copyOfWorker()
    await withPrismaJobs(url, (jobs) => jobs.enqueue(greet, 'ada'))
    {
      await using first = await startGreeter(url)
      await waitForGreeting(url, 'ada')
      await queryOnce(url, TRUNCATE_ALL)
      await first.jobs.enqueue(greet, 'grace')
    }

    await using _ = await startGreeter(url)

    await waitForGreeting(url, 'grace')
  })

  test('a worker and a service start on a copy with several schemas', async () => {
    const url = await load(`${THREE_SCHEMAS}; ${GREETED}`)

    await using worker = await startGreeter(url)
    await worker.jobs.enqueue(greet, 'ada')

    await waitForGreeting(url, 'ada')
    await using orders = open(connectPostgres({ url, schemaName: 'orders' }))
    await migrate(orders, [])
    assert.deepEqual(await column(orders, 'select edge from hf.active_subscription'), [])
  })

  test('exactly the migrations that are newer than the dump are applied', async () => {
    const url = await freshPostgresUrl()
    const files = numbered(
      'create table a (n int)',
      'alter table a alter n type text',
      'drop table a',
    )
    await using original = open(connectPostgres({ url }))
    await migrate(original, files.slice(0, 2), { features: jobsWith({ first: 'select 1' }) })
    await using copy = open(
      connectPostgres({ url: await load(await dumpDatabase(url, '--schema-only')) }),
    )

    const { applied } = await migrate(copy, files, {
      features: jobsWith({ first: 'select 1', second: 'select 2' }),
    })

    assert.match(applied.map(({ fileName }) => fileName).join(), /^\d+_second.sql,0003_change.sql$/)
  })

  test("a service's own role brings back every row that Holdfast's migrations insert", async () => {
    const url = await freshPostgresUrl()
    const roles = await createRoles(url, 'orders', { hasMigrator: true })
    await using migrator = open(connectPostgres({ url: roles.migrator }))
    await using service = open(connectPostgres({ url: roles.service }))
    const listRows = async () =>
      (await dumpDatabase(url, '--data-only')).match(/^INSERT INTO \S+/gm)
    await migrate(migrator, [], ALL_FEATURES)
    const initial = await listRows()
    await queryOnce(url, TRUNCATE_ALL)

    await migrate(service, [])
    const { tokenBase } = await new TokenEpoch(service, 30_000, assert.fail).check('leader:a')

    assert.ok(Number(initial?.length) > CORE_MIGRATIONS.length)
    assert.deepEqual(
      await listRows(),
      initial,
      'A feature must insert its initial rows again when they are missing.',
    )
    assert.ok(tokenBase > 0n, 'other systems remember the tokens from before the truncation')
  })

  test('a partial restore or the target of a subscription is refused, and gets no rows', async () => {
    const url = await copyOfWorker()
    for (const [detail, damage, repair] of [
      [/hf.job_rate is missing/, ...rename('table hf.', 'job_rate')],
      [/hf.job_unique is missing/, ...rename('index hf.', 'job_unique')],
      [/hf.fence\(\) is missing/, ...rename('function hf.', 'fence')],
      [/hf.manifest\(\) is missing.*0\.2, drop it/, ...rename('function hf.', 'manifest')],
      [/hf.job.job_ended is missing/, ...rename('trigger ', 'job_ended', 'on hf.job')],
      [
        /primary key of hf.inbox/,
        'alter table hf.inbox drop constraint inbox_pkey',
        'alter table hf.inbox add primary key (id)',
      ],
      [
        /hf.job_rate has rows/,
        `insert into hf.job_rate values ('greet', 1, 1)`,
        'delete from hf.job_rate',
      ],
      [
        /logical subscription copy/,
        `create subscription copy connection '' publication p with (connect = false, slot_name = none)`,
        'drop subscription copy',
      ],
    ] as const) {
      await queryOnce(url, damage)
      await withPrismaJobs(url, (jobs) => jobs.list(greet))
      await assertRefused(url, detail)
      await queryOnce(url, repair)
    }

    assert.doesNotMatch(await dumpDatabase(url, '--data-only'), /INSERT/)
  })

  test('a schema with rows that has lost a trigger is refused, because its jobs would never start', async () => {
    const url = await copyOfWorker()
    await (await startGreeter(url)).drain()

    await queryOnce(url, 'drop function hf.job_add_turns() cascade')

    await assertRefused(url, /the trigger hf.job.work_\w+ is missing/)
  })

  test('a restore whose first rows have not committed yet is refused', async (t) => {
    const url = await copyOfWorker()
    const restore = new Client({ connectionString: url })
    t.after(() => restore.end())
    await restore.connect()
    await restore.query(`begin; insert into hf.job_rate values ('greet', 1, 1)`)

    await Promise.all([
      assertRefused(url, /hf.job_rate has rows/),
      waitForRow(url, waitingFor('relation')).then(() => restore.query('commit')),
    ])
  })
})

test('`holdfast doctor` accepts a copy, and `holdfast migrate` initializes it', async () => {
  const environment = { DATABASE_URL: await copyOfWorker() }

  const doctor = await runCli(['doctor'], environment, 'test/support/greeter')
  const migrated = await runCli(['migrate'], environment, 'test/support/greeter')

  assert.match(doctor.out, /the next start initializes them[^]*none pending/)
  assert.equal(migrated.errors, `worker: ${REINITIALIZED_MESSAGE}\n`)
  assert.match(migrated.out, / 0 applied/)
})
