/**
 * The folders that drizzle-kit and Prisma generate are applied, and a database that such a tool
 * has migrated is adopted. The SQL is the output of drizzle-kit 0.31 and 1.0, and of Prisma 6.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { drizzle } from 'drizzle-orm/pg-proxy'
import { migrate as migrateWithDrizzle } from 'drizzle-orm/pg-proxy/migrator'
import { serve } from 'holdfast/services'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate, migrationStatus } from '../../../../src/core/schema/migrate.ts'
import { engines, postgres } from '../../../support/databases.ts'
import {
  column,
  open,
  queryInSimulation,
  readFolder,
  script,
  shopWith,
} from '../../../support/migrating.ts'
import { project } from '../../../support/sim-project.ts'

type Files = Readonly<Record<string, string>>

const CREATE = 'CREATE TABLE "orders" (\n\t"id" text PRIMARY KEY NOT NULL\n);\n'
const ADD = 'ALTER TABLE "orders" ADD COLUMN "cents" integer;'
const INDEX = `${ADD}--> statement-breakpoint\nCREATE INDEX CONCURRENTLY "orders_cents" ON "orders" USING btree ("cents");`

/** The layout of drizzle-kit 0.x. */
function journaled(files: Files): Files {
  const entries = Object.keys(files).map((name, idx) => {
    const tag = name.replace('.sql', '')
    return { idx, version: '7', when: 1_798_250_256_678 + idx, tag, breakpoints: true }
  })
  const journal = JSON.stringify({ version: '7', dialect: 'postgresql', entries })
  return { ...files, 'meta/_journal.json': journal, 'meta/0000_snapshot.json': '{}' }
}

const DRIZZLE = journaled({ '0000_typical_paladin.sql': CREATE, '0001_misty_reaper.sql': INDEX })
const DRIZZLE_1 = {
  '20261226015800_next_bloodscream/migration.sql': CREATE,
  '20261226015800_next_bloodscream/snapshot.json': '{}',
  '20261227015800_misty_reaper/migration.sql': INDEX,
}
const PRISMA = {
  '0_init/migration.sql': `-- CreateEnum
CREATE TYPE "Status" AS ENUM ('open', 'held');

-- CreateTable
CREATE TABLE "orders" ("id" TEXT NOT NULL, "status" "Status", CONSTRAINT "orders_pkey" PRIMARY KEY ("id"));
`,
  '20260102000000_status/migration.sql': `-- AlterEnum
BEGIN;
CREATE TYPE "Status_new" AS ENUM ('open');
ALTER TABLE "orders" ALTER COLUMN "status" TYPE "Status_new" USING ("status"::text::"Status_new");
ALTER TYPE "Status" RENAME TO "Status_old";
ALTER TYPE "Status_new" RENAME TO "Status";
DROP TYPE "Status_old";
COMMIT;

-- AlterTable
${ADD}
`,
  '20260102000000_status/down.sql': 'drop table orders',
  'migration_lock.toml': 'provider = "postgresql"',
}
const DUMP = `\\restrict abc
SELECT pg_catalog.set_config('search_path', '', false);
CREATE TABLE public.orders (id text NOT NULL, cents integer);
\\unrestrict abc
`

const read = async (t: TestContext, files: Files) => readFolder((await project(t, files)).url('./'))

async function apply(t: TestContext, database: Database, files: Files, baseline?: string) {
  const result = await migrate(database, await read(t, files), { baseline })
  const names = (steps: typeof result.applied) =>
    steps.filter(({ scope }) => scope === 'service').map(({ fileName }) => fileName)
  return { applied: names(result.applied), adopted: names(result.adopted) }
}

function testOnEachEngine(
  name: string,
  check: (t: TestContext, database: Database) => Promise<void>,
): void {
  for (const engine of engines) {
    test(`${engine.name}: ${name}`, async (t) => {
      await using fresh = await engine.fresh()
      await check(t, open(fresh))
    })
  }
}

for (const [layout, files] of Object.entries({
  'drizzle-kit 0.x': DRIZZLE,
  'drizzle-kit 0.x without prefixes': journaled({ 'zeta.sql': CREATE, 'alpha.sql': ADD }),
  'drizzle-kit 1.x': DRIZZLE_1,
  Prisma: PRISMA,
  'files that start at 0000': { '0000_first.sql': CREATE, '0001_cents.sql': ADD },
  'timestamped files': { '20260101000000_a.sql': CREATE, '20260102000000_b.sql': ADD },
})) {
  testOnEachEngine(`a folder of ${layout} is applied once`, async (t, database) => {
    assert.equal((await apply(t, database, files)).applied.length, 2)
    assert.deepEqual((await apply(t, database, files)).applied, [])
    assert.deepEqual(await column(database, 'select cents from orders'), [])
  })
}

testOnEachEngine("Prisma's BEGIN and COMMIT leave a file atomic", async (t, database) => {
  const path = '20260102000000_status/migration.sql'

  await assert.rejects(apply(t, database, { ...PRISMA, [path]: `${PRISMA[path]}selec` }), {
    effect: 'none',
    message: /status\/migration\.sql, line 12/,
  })
  assert.deepEqual(await column(database, 'select enum_range(null::"Status")::text'), [
    '{open,held}',
  ])
})

testOnEachEngine('a COMMIT after a new enum value is honored', async (t, database) => {
  const sql = `ALTER TYPE "Status" ADD VALUE 'paid'; COMMIT; insert into orders values ('a', 'paid')`

  await apply(t, database, { ...PRISMA, '20260103000000_paid/migration.sql': sql })

  assert.deepEqual(await column(database, 'select status::text from orders'), ['paid'])
})

testOnEachEngine('a merged branch is applied late and can be rolled back', async (t, database) => {
  const merged = '20260101000000_branch/migration.sql'
  await apply(t, database, PRISMA)

  const { applied } = await apply(t, database, { ...PRISMA, [merged]: 'create table notes ()' })
  const { newer } = await migrate(database, await read(t, PRISMA))

  assert.deepEqual(applied, [merged])
  assert.deepEqual(newer, [{ scope: 'service', fileName: merged }])
})

testOnEachEngine('renamed files are recognized, and edited ones rejected', async (t, database) => {
  await apply(t, database, DRIZZLE)

  assert.deepEqual((await apply(t, database, DRIZZLE_1)).applied, [])
  await assert.rejects(apply(t, database, { ...DRIZZLE, '0001_misty_reaper.sql': ADD }), {
    code: 'HF_MIGRATION_CHANGED',
  })
  await assert.rejects(apply(t, database, PRISMA), { message: /none of the 2 applied/ })
})

async function runDrizzle(t: TestContext, database: Database, files: Files): Promise<void> {
  const client = drizzle(async (text, params, method) =>
    database.transaction({ timeoutMs: 60_000 }, (tx) =>
      tx.query(text, params, method === 'all' ? 'array' : 'object'),
    ),
  )
  await migrateWithDrizzle(client, (queries) => script(database, queries.join(';\n')), {
    migrationsFolder: fileURLToPath((await project(t, files)).url('./')),
  })
}

testOnEachEngine("Drizzle's history is adopted, and the rest is applied", async (t, database) => {
  const count = 'update orders set cents = cents + 1'
  const done = {
    '0000_a.sql': `${CREATE}${ADD} insert into orders values ('a', 0)`,
    '0001_b.sql': count,
  }
  const files = journaled({ ...done, '0002_c.sql': count })
  await runDrizzle(t, database, journaled(done))

  const { pending } = await migrationStatus(database, await read(t, files))
  const result = await apply(t, database, files)

  assert.deepEqual(
    pending.filter(({ scope }) => scope === 'service'),
    [{ scope: 'service', fileName: '0002_c.sql' }],
  )
  assert.deepEqual(result, { adopted: ['0000_a.sql', '0001_b.sql'], applied: ['0002_c.sql'] })
  assert.deepEqual(await column(database, 'select cents from orders'), [2])
})

testOnEachEngine('a file edited after Drizzle applied it needs a baseline', async (t, database) => {
  await runDrizzle(t, database, journaled({ '0000_a.sql': CREATE, '0001_b.sql': ADD }))
  const edited = { '0000_a.sql': CREATE, '0001_b.sql': `${ADD} -- edited` }
  const files = journaled({ ...edited, '0002_c.sql': 'select 1' })

  await assert.rejects(apply(t, database, files), { fix: /--baseline/, message: /0001_b/ })
  await assert.rejects(apply(t, database, files, '0009_x'), { code: 'HF_MIGRATION_INVALID' })
  assert.deepEqual(await apply(t, database, files, '0001_b'), {
    adopted: ['0000_a.sql', '0001_b.sql'],
    applied: ['0002_c.sql'],
  })
})

testOnEachEngine(
  "an unknown row in Drizzle's history does not block later files",
  async (t, database) => {
    const kept = { '0000_a.sql': CREATE }
    await runDrizzle(t, database, journaled({ ...kept, '0001_reverted.sql': 'select 1' }))
    const files = journaled({ ...kept, '0001_b.sql': ADD })

    await assert.rejects(apply(t, database, files), { fix: /--baseline/ })
    assert.deepEqual(await apply(t, database, files, '0000_a'), {
      adopted: ['0000_a.sql'],
      applied: ['0001_b.sql'],
    })
  },
)

testOnEachEngine("Prisma's history is adopted unless a migration failed", async (t, database) => {
  const init = PRISMA['0_init/migration.sql']
  const checksum = createHash('sha256').update(init).digest('hex')
  await script(
    database,
    `${init}
     create table _prisma_migrations (migration_name varchar(255), checksum varchar(64),
       finished_at timestamptz, rolled_back_at timestamptz);
     insert into _prisma_migrations values
       ('0_init', '${checksum}', now(), null), ('20260102000000_status', '', null, null)`,
  )

  await assert.rejects(apply(t, database, PRISMA), { fix: /prisma migrate resolve/ })
  await script(database, `update _prisma_migrations set rolled_back_at = now() where checksum = ''`)

  assert.deepEqual(await apply(t, database, PRISMA), {
    adopted: ['0_init/migration.sql'],
    applied: ['20260102000000_status/migration.sql'],
  })
})

test("a service in a new schema does not adopt Drizzle's history of another schema", async (t) => {
  await using fresh = await postgres.fresh()
  const files = journaled({ '0000_a.sql': CREATE, '0001_b.sql': ADD })
  const inSchema = (name: string) =>
    open(connectPostgres({ url: `${fresh.url}?options=-csearch_path%3D${name}` }))
  await script(open(fresh), 'create schema live; create schema staging')
  await using live = inSchema('live')
  await using staging = inSchema('staging')
  await runDrizzle(t, live, files)

  assert.equal((await apply(t, live, files)).adopted.length, 2)
  assert.equal((await apply(t, staging, files)).applied.length, 2)
  assert.deepEqual(await column(staging, 'select cents from orders'), [])
})

test('on a server, an external tool owns the schema and the files need not exist', async () => {
  await using fresh = await postgres.fresh()
  const shop = shopWith({ migrations: new URL('file:///nowhere/'), migratedBy: 'external' })

  await (await serve(shop, { environment: { PORT: '0', DATABASE_URL_ORDERS: fresh.url } })).drain()

  assert.deepEqual(await column(open(fresh), 'select distinct scope from hf.migration'), ['hf'])
})

for (const [what, files, message] of [
  ['a file that is not in the journal', { ...DRIZZLE, '0002_x.sql': ADD }, /applied: 0002_x/],
  [
    'a journal entry without a file',
    { 'meta/_journal.json': '{"entries":[{"tag":"a"}]}' },
    /a\.sql/,
  ],
  ['a journal with a merge conflict', { 'meta/_journal.json': '<<<<' }, /cannot be read/],
  ['SQL beside a migration.sql', { ...PRISMA, '0_init/seed.sql': ADD }, /0_init\/seed/],
  ['a rollback section', { '20260101000000_a.sql': '-- migrate:down\n' }, /rollback/],
] as const) {
  test(`${what} is rejected`, async (t) => {
    await assert.rejects(read(t, files), { code: 'HF_MIGRATION_INVALID', message })
  })
}

test('the simulator applies generated folders, and the dump of an external schema', async (t) => {
  const shops = [
    shopWith({ migrations: (await project(t, DRIZZLE)).url('./') }),
    shopWith({ migrations: (await project(t, PRISMA)).url('./'), migratedBy: 'external' }),
    shopWith({
      migrations: (await project(t, { 'schema.sql': DUMP })).url('schema.sql'),
      migratedBy: 'external',
    }),
  ]

  for (const shop of shops) {
    assert.deepEqual(await queryInSimulation(shop, 'select cents from orders'), [[]])
  }
})

test('the embedded database gets the schema of an external tool', async (t) => {
  const files = await project(t, { 'schema.sql': DUMP })
  const shop = shopWith({ migrations: files.url('schema.sql'), migratedBy: 'external' })
  const details: string[] = []
  const state = fileURLToPath(files.url('state'))

  const running = await serve(shop, {
    environment: { PORT: '0', HOLDFAST_DIR: state },
    onTelemetry: (event) => void (event.type === 'lifecycle' && details.push(event.detail)),
  })
  await running.drain()

  assert.ok(details.includes('migrations applied: schema.sql'), details.join())
})
