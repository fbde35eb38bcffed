/** Enforces "Changing Holdfast's tables" in docs/contributing/changes.md for every migration of Holdfast. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { featureScope, neededNumberOf } from '../../../../src/core/schema/framework-migrations.ts'
import { checksumOf, fileNameOf } from '../../../../src/core/db/migrations/migration.ts'
import { CORE_MIGRATIONS, MIGRATION_TABLE } from '../../../../src/core/schema/core-migrations.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { postgres } from '../../../support/databases.ts'
import { open, script } from '../../../support/migrating.ts'
import { findViolations, readFacts } from './migration-policy.ts'
import { ALL_TABLES } from '../../../../src/serve/extensions.ts'

const HISTORY = 'test/golden/framework-migrations.txt'

const lines = readFileSync(HISTORY, 'utf8').trim().split('\n')

/** In the order in which they were written. */
const migrations = [
  { scope: 'hf', all: CORE_MIGRATIONS },
  ...ALL_TABLES.map((each) => ({ scope: featureScope(each), all: each.migrations })),
]
  .flatMap(({ scope, all }) =>
    all.map((migration, index) => {
      const entry = `${scope}/${fileNameOf(migration)} ${checksumOf(migration).slice(0, 16)}`
      const line = lines.findIndex((each) => each.endsWith(` ${entry}`))
      return { scope, migration, index, entry, line, version: lines[line]?.split(' ')[0] }
    }),
  )
  .toSorted((left, right) => left.line - right.line)

test('no migration is edited, removed or missing from the history', () => {
  const unlisted = migrations.filter(({ line }) => line < 0).map(({ entry }) => entry)
  assert.ok(
    unlisted.length === 0,
    `Never edit a released migration. Append a new one to ${HISTORY}, after its minor version:\n${unlisted.join('\n')}`,
  )
  assert.equal(migrations.length, lines.length)
  for (const { migration, index, entry } of migrations)
    assert.equal(migration.number, index + 1, entry)
})

test('the history of 0.4 has only what that release applied', () => {
  const recorded = readFileSync('test/golden/stored-database/0.4.sql', 'utf8')

  for (const { migration, entry } of migrations.filter(({ version }) => version === '0.4'))
    assert.ok(recorded.includes(checksumOf(migration)), `0.4 was released without ${entry}`)
})

test('a breaking migration needs one of an earlier minor version', () => {
  for (const { scope, migration, entry, line, version } of migrations) {
    const number = neededNumberOf(migration)
    // A migration that needs itself makes the previous version stop (breaking-migration-awaits-its-minimum).
    // Only 0.4 has done that. Every later version runs beside the one before it.
    if (number === 0 || (number === migration.number && version === '0.4')) continue
    const needed = migrations.find(
      (each) => each.scope === scope && each.migration.number === number,
    )
    assert.ok(number > 1 && needed && needed.line < line && needed.version !== version, entry)
  }
})

/** The previous version keeps calling the functions between two migrations, and PostgreSQL does not check their bodies. */
const SELECT_MISSING_FUNCTIONS = String.raw`
  select distinct proname || ' needs ' || found[1] as problem
  from pg_proc, regexp_matches(prosrc, '\mhf\.(\w+)\(', 'g') as found
  where pronamespace = 'hf'::regnamespace
    -- Only the claim of jobs receives completions.
    and found[1] <> 'waiting_event_complete'
    and found[1] not in (select proname from pg_proc where pronamespace = 'hf'::regnamespace)`

test('no migration blocks a table or breaks the previous version', async () => {
  await using upgraded = open(await postgres.fresh())
  await using created = open(await postgres.fresh())
  await script(upgraded, `create schema hf; ${MIGRATION_TABLE}`)

  for (const { migration, entry, version } of migrations) {
    assert.deepEqual(await findViolations(upgraded, migration), [], entry)
    if (Number(version) > 0.4)
      assert.deepEqual((await upgraded.query(SELECT_MISSING_FUNCTIONS)).rows, [], entry)
  }

  // A new database gets the migrations in another order.
  await migrate(created, [], ALL_FEATURES)
  assert.deepEqual(await readFacts(upgraded), await readFacts(created))
})

const CASES: readonly (readonly [sql: string, expected: RegExp, name?: string])[] = [
  [`alter table hf.inbox add a int not null default 0, add b text`, /^$/],
  [`alter table hf.job add a int; create index concurrently job_a on hf.job (a)`, /^$/],
  [`create table hf.later (id int primary key); create index on hf.later (id)`, /^$/],
  [`create index on hf.inbox (a)`, /^blocks hf.inbox/],
  [`do $$ begin execute 'create ' || 'index on hf.inbox (b)'; end $$`, /^blocks/],
  [`alter table hf.inbox add c uuid default gen_random_uuid()`, /^blocks/],
  [`update hf.inbox set a = 1`, /^blocks/],
  [
    `alter table hf.job add b int; create table hf.copy as table hf.inbox`,
    /^blocks hf.job .* hf.inbox/,
  ],
  [`vacuum full hf.inbox`, /^blocks/],
  [`alter table hf.inbox alter a type bigint`, /^blocks/, 'widen_needs_2'],
  [`alter table hf.inbox alter b set not null`, /^blocks.*breaks/],
  [`alter table hf.inbox add constraint positive check (a > 0) not valid`, /^breaks/],
  [`alter table hf.inbox validate constraint positive`, /^$/],
  [`create unique index concurrently job_b on hf.job (b)`, /^breaks/],
  [`create table hf.child (id uuid references hf.inbox)`, /breaks/],
  [`alter table hf.job rename progress to state`, /^breaks/],
  [`alter table hf.job alter priority drop default`, /^breaks/],
  [`drop index concurrently hf.job_timer`, /^breaks/],
  [`drop function hf.inbox_kind`, /^breaks/],
  [`alter table hf.job drop a`, /^$/, 'drop_needs_2'],
  [`drop index concurrently hf.job_b`, /^must be one transaction/, 'drop_needs_2'],
  [`alter table hf.outbox add a int`, /^hf.move_outbox must/],
]

test('the check tells safe migrations from unsafe ones', async () => {
  await using database = open(await postgres.fresh())
  await migrate(database, [], ALL_FEATURES)

  for (const [sql, expected, name = 'next'] of CASES) {
    const found = (await findViolations(database, { number: 3, name, sql })).join()
    assert.match(found, expected, `${sql}: ${found}`)
  }
})
