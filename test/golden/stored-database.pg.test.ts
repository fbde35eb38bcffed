/**
 * Migrates the databases that released versions have left behind, and finishes their work.
 *
 * `stored-database/<version>.sql` is the dump of a worker and two services after a crash. `<version>.txt` lists the
 * effects, with their idempotency keys and values, when that same version finishes the work. Never edit either file.
 * When the API changes, adapt the TypeScript files beside them.
 *
 * `0.3-upgraded.sql` is `0.2.sql` after 0.3 has migrated it. That converts no rows, so they have older formats.
 * `0.4-quota.sql` is a second database of 0.4, and the first with a run that waits for a quota.
 *
 * `RECORD_VERSION=X.Y` records a new version. Also set `TEST_POSTGRES_VERSION` to the oldest one, whose dumps
 * every server can load. Then read the effects: only an attempt that failed or crashed may be repeated.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { connect, startWorker } from 'holdfast'
import { serve } from 'holdfast/services'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { readFacts } from '../core/db/upgrades/migration-policy.ts'
import { ALL_FEATURES } from '../support/all-features.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { open } from '../support/migrating.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { dumpDatabase } from '../support/pg-dump.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { payload } from './stored-database/effects.ts'
import { finishWork } from './stored-database/scenario.ts'
import { shop } from './stored-database/services/system.ts'
import { mail } from './stored-database/worker/jobs.ts'

const FOLDER = 'test/golden/stored-database'
const HOUR_MS = 3_600_000

async function record(path: string): Promise<void> {
  const url = await freshPostgresUrl()
  const header = `-- Recorded at ${new Date().toISOString()} by ${FOLDER}.test.ts. Never edit it.`
  await promisify(execFile)(process.execPath, [...NODE_FLAGS, `${FOLDER}/scenario.ts`, url]).catch(
    (error: unknown) => assert.equal(Object(error).signal, 'SIGKILL', String(error)),
  )
  const dump = await dumpDatabase(url, '--no-owner', '--no-comments')
  // The stacks of failed attempts name the folder of this checkout.
  writeFileSync(`${path}.sql`, header + dump.replaceAll(process.cwd(), '/app'))
  writeFileSync(`${path}.txt`, `${(await finishWork(await load(`${path}.sql`))).join('\n')}\n`)
}

/** Loads a dump as if it had crashed two to three hours ago, so that its timers are due and nothing has expired. */
async function load(file: string): Promise<string> {
  const dump = readFileSync(file, 'utf8')
  const recordedAtMs = Date.parse(/^-- Recorded at (\S+)/.exec(dump)?.[1] ?? assert.fail())
  // Whole hours keep the slots of the hourly schedule.
  const hours = Math.floor((Date.now() - recordedAtMs) / HOUR_MS) - 2
  // Earlier times are the application's data.
  const shift = (ms: number): number => (ms < recordedAtMs - HOUR_MS ? ms : ms + hours * HOUR_MS)
  const shifted = dump
    .replaceAll(/(\d{4}-\d\d-\d\d)[ T](\d\d)(?=:)/g, (_all, day: string, hour: string) =>
      new Date(shift(Date.parse(`${day}T${hour}:00Z`))).toISOString().slice(0, 13),
    )
    .replaceAll(/(?<=Ms": ?)\d{13}/g, (ms) => String(shift(Number(ms))))
    .replaceAll(/(?<="hlc": ")\w{12}/g, (hex) =>
      shift(Number.parseInt(hex, 16)).toString(16).padStart(12, '0'),
    )
  const url = await freshPostgresUrl()
  await queryOnce(url, shifted)
  // The keys of a run depend on its start, which therefore keeps its time.
  for (const schema of ['hf', 'hf_orders'])
    await queryOnce(
      url,
      `update ${schema}.job set enqueued_at = enqueued_at - interval '${hours} hours' where run_id is not null`,
    )
  // An upgrade happens in place, so the repair after a restore must not run.
  for (const schema of ['hf', 'hf_orders', 'hf_ledger'])
    await queryOnce(url, `update ${schema}.restore set identity = ${schema}.database_identity()`)
  return url
}

/** Runs `holdfast migrate` in a folder of the recorded application. */
async function runMigrate(url: string, folder: string): Promise<void> {
  const { code, out, errors } = await runCli(
    ['migrate'],
    { DATABASE_URL: url },
    `${FOLDER}/${folder}`,
  )
  assert.equal(code, 0, out + errors)
}

const version = process.env['RECORD_VERSION']
if (version !== undefined) await record(`${FOLDER}/${version}`)

for (const file of globSync(`${FOLDER}/*.sql`)) {
  test(`${file}: all work finishes once, with the keys and values of the recorded version`, async () => {
    const url = await load(file)
    // The tables of later versions are upgraded by the first process that starts.
    if (file.endsWith('/0.2.sql'))
      for (const folder of ['worker', 'services']) await runMigrate(url, folder)

    const effects = await finishWork(url)

    assert.deepEqual(effects, readFileSync(file.replace(/sql$/, 'txt'), 'utf8').trim().split('\n'))
  })
}

test('only-operators-skip-versions: a worker, a service and a client leave the tables of 0.2 as they are', async () => {
  const url = await load(`${FOLDER}/0.2.sql`)
  const environment = { DATABASE_URL: url, PORT: '0', HOLDFAST_LOG_OUTPUT: 'none' }
  const state = `select (select count(*) from hf.job) as jobs, (select count(*) from hf.migration) as worker,
    (select count(*) from hf_orders.migration) as orders, (select count(*) from hf_ledger.migration) as ledger`
  const before = await queryOnce(url, state)
  const client = connect({ environment })
  await using _ = { [Symbol.asyncDispose]: () => client.close() }
  const refusal = { code: 'HF_MIGRATION_INCOMPATIBLE', fix: /^Stop every.*`holdfast migrate`/ }

  await assert.rejects(startWorker({ jobs: [mail], environment }), refusal)
  await assert.rejects(serve(shop, { environment }), refusal)
  await assert.rejects(client.jobs.enqueue(mail, payload('new')), refusal)
  assert.deepEqual(await queryOnce(url, state), before)

  await runMigrate(url, 'worker')
  assert.equal((await client.jobs.enqueue(mail, payload('new'))).isNew, true)
})

test('`holdfast migrate` does not leave the work of 0.2 behind, although that ignored `?schema=`', async () => {
  const url = await load(`${FOLDER}/0.2.sql`)
  await queryOnce(url, 'create schema app')
  const environment = { DATABASE_URL: `${url}?schema=app` }

  const { errors } = await runCli(['migrate'], environment, `${FOLDER}/worker`)
  await queryOnce(url, /update hf\.owner .*?\)/.exec(errors)?.[0] ?? assert.fail(errors))
  await runMigrate(environment.DATABASE_URL, 'worker')

  const upgraded = `select from hf.migration where name = 'old_rows' and to_regnamespace('hf_app') is null`
  assert.equal((await queryOnce(url, upgraded)).length, 2)
})

for (const from of ['0.2', '0.3', '0.4']) {
  test(`a schema upgraded from ${from} is like a new one, although migrations were shortened`, async () => {
    await using upgraded = open(connectPostgres({ url: await load(`${FOLDER}/${from}.sql`) }))
    await using created = open(connectPostgres({ url: await freshPostgresUrl() }))

    for (const each of [upgraded, created])
      await migrate(each, [], { ...ALL_FEATURES, maySkipVersions: true })

    // The table of the owner belongs to no migration.
    const facts = (await readFacts(upgraded)).filter(({ relation }) => relation !== 'hf.owner')
    assert.deepEqual(facts, await readFacts(created))
  })
}
