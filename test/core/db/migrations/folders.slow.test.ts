/**
 * Every migration in a folder is applied or rejected.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { readMigrations } from '../../../../src/services/host/migrations.ts'
import { readSchema } from '../../../../src/services/host/read-schema.ts'
import { system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { counting } from '../../../dev/sim/counter/system.ts'
import { project } from '../../../support/sim-project.ts'

const SQL = 'select 1'
const PRISMA = {
  'db/20240101_init/migration.sql': 'create table notes (body text)',
  'db/20240102_seed/migration.sql': "insert into notes values ('a')",
  'db/migration_lock.toml': 'provider = "postgresql"',
}

async function readServiceMigrations(migrations: URL): Promise<readonly string[]> {
  const [service] = counting.services
  assert.ok(service)
  const read = await readMigrations({ ...service, db: { ...service.db, migrations } })
  return read.map(({ name }) => name)
}

test('the simulator applies a Prisma folder in order', async (t) => {
  const files = await project(t, { ...PRISMA, 'app.js': '' })
  let rows: unknown

  const { violations } = await simulate(system('plain', { services: [] }), {
    programs: { app: { entry: files.url('app.js'), schema: files.url('db/') } },
    seeds: 1,
    workload: () => undefined,
    allow: { emptyWorkload: true },
    finally: { 'notes can be read': async ({ sql }) => (rows = await sql('app')`table notes`) },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(rows, [{ body: 'a' }])
})

test('files, folders and linked folders are ordered together, with numbers compared by value', async (t) => {
  const files = await project(t, {
    'db/10_d.SQL': SQL,
    'db/2_b/migration.sql': SQL,
    'db/1_a.sql': SQL,
    'db/meta/0001_snapshot.json': '{}',
    'elsewhere/migration.sql': SQL,
  })
  await symlink('../elsewhere', files.url('db/3_c'))

  const names = (await readSchema(files.url('db'))).map(({ name }) => name)

  assert.deepEqual(names, ['1_a', '2_b/migration', '3_c/migration', '10_d'])
})

for (const [what, contents, message] of [
  ['no SQL file', { 'db/README.md': '' }, /contains no SQL/],
  ['only an empty file', { 'db/1.sql': '\n' }, /contains no SQL/],
  ['SQL beside a migration.sql', { ...PRISMA, 'db/20240101_init/x.sql': SQL }, /init\/x\.sql/],
  ['SQL two folders down', { 'db/1.sql': SQL, 'db/a/b/migration.sql': SQL }, /a\/b\/migration/],
  ['a migration written as code', { 'db/1.sql': SQL, 'db/2_b.ts': '' }, /not be applied: 2_b\.ts/],
  ['a rollback file', { 'db/1.up.sql': SQL, 'db/1.down.sql': SQL }, /1\.down\.sql.*rollback/],
  ['a rollback section', { 'db/1.sql': `${SQL};\n-- migrate:down\n${SQL}` }, /1\.sql.*rollback/],
] as const) {
  test(`a schema folder with ${what} is rejected`, async (t) => {
    const folder = (await project(t, contents)).url('db/')
    const error = { code: 'HF_MIGRATION_INVALID', message }

    await assert.rejects(readSchema(folder), error)
  })
}

for (const path of ['0002_b/migration.sql', 'old/0002_b.sql', '0002_b.SQL', '0002_b.js']) {
  test(`a service rejects the migration ${path} instead of skipping it`, async (t) => {
    const files = await project(t, { 'db/0001_a.sql': SQL, [`db/${path}`]: SQL })

    await assert.rejects(readServiceMigrations(files.url('db/')), {
      code: 'HF_MIGRATION_INVALID',
      message: new RegExp(`would not be applied: ${path}`),
    })
  })
}

test('a service reads its migrations from a Kubernetes volume, which has hidden copies', async (t) => {
  const files = await project(t, { 'db/..data/0001_a.sql': SQL, 'db/README.md': '' })
  await symlink('..data/0001_a.sql', files.url('db/0001_a.sql'))

  assert.deepEqual(await readServiceMigrations(files.url('db/')), ['a'])
})
