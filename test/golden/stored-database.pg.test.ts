/**
 * Migrates the databases that released versions have left behind, and finishes their work.
 *
 * `stored-database/<version>.sql` is the dump of a worker and two services after a crash. `<version>.txt` lists the
 * effects, with their idempotency keys and values, when that same version finishes the work. Never edit either file.
 * When the API changes, adapt the TypeScript files beside them.
 *
 * `0.3-upgraded.sql` is a database that 0.3 has migrated from 0.2. That converts no rows, so they have older formats.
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
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { readFacts } from '../core/db/upgrades/migration-policy.ts'
import { ALL_FEATURES } from '../support/all-features.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { open } from '../support/migrating.ts'
import { NODE_FLAGS } from '../support/node-options.ts'
import { dumpDatabase } from '../support/pg-dump.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { finishWork } from './stored-database/scenario.ts'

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

const version = process.env['RECORD_VERSION']
if (version !== undefined) await record(`${FOLDER}/${version}`)

for (const file of globSync(`${FOLDER}/*.sql`)) {
  test(`${file}: all work finishes once, with the keys and values of the recorded version`, async () => {
    const effects = await finishWork(await load(file))

    assert.deepEqual(effects, readFileSync(file.replace(/sql$/, 'txt'), 'utf8').trim().split('\n'))
  })
}

for (const from of ['0.3', '0.4']) {
  test(`a schema upgraded from ${from} is like a new one, although migrations were shortened`, async () => {
    await using upgraded = open(connectPostgres({ url: await load(`${FOLDER}/${from}.sql`) }))
    await using created = open(connectPostgres({ url: await freshPostgresUrl() }))

    for (const each of [upgraded, created]) await migrate(each, [], ALL_FEATURES)

    // The table of the owner belongs to no migration.
    const facts = (await readFacts(upgraded)).filter(({ relation }) => relation !== 'hf.owner')
    assert.deepEqual(facts, await readFacts(created))
  })
}
