/**
 * Follows "A schema per service" in `docs/services/migrations.md` with restricted roles. The migration
 * comes from the WebAssembly build of Prisma's schema engine, because the CLI downloads its native one.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { PrismaPg } from '@prisma/adapter-pg'
import { bindMigrationAwareSqlAdapterFactory } from '@prisma/driver-adapter-utils'
import { SchemaEngine } from '@prisma/schema-engine-wasm'
import { connectPostgres, ensureDatabase } from '../../../src/core/db/postgres/pool.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { createRoles } from '../../../test/support/documented-roles.ts'
import { numbered, open } from '../../../test/support/migrating.ts'
import { queryOnce } from '../../../test/support/postgres-cluster.ts'
import { startPostgres } from '../../../test/support/postgres-server.ts'
import { recipe } from '../../../test/support/recipes.ts'
import { PrismaClient } from './.holdfast/client/client.ts'
import { place } from './place.js'

const ORDER = { orderId: 'a', cents: 1_500 }
const CREATE_SCHEMA = /CREATE SCHEMA IF NOT EXISTS "\w+";/

const PLAIN = `${readFileSync('schema.prisma', 'utf8')}
enum Grade {
  safe
  @@map("grade")
}`
const NAMED = PLAIN.replace('"postgresql"', '$&\nschemas = ["lab"]').replaceAll(
  '@@map',
  '@@schema("lab")\n$&',
)

const server = await startPostgres()
after(() => server.stop())

async function generateMigration(content) {
  const adapter = bindMigrationAwareSqlAdapterFactory(
    new PrismaPg({ connectionString: server.url }),
  )
  using engine = await SchemaEngine.new(
    { datamodels: [['schema.prisma', content]] },
    () => {},
    adapter,
  )
  const { stdout } = await engine.diff({
    from: { tag: 'empty' },
    to: { tag: 'schemaDatamodel', files: [{ path: 'schema.prisma', content }] },
    script: true,
    exitCode: null,
    filters: { externalTables: [], externalEnums: [] },
  })
  return stdout
}

async function generateClient(content) {
  mkdirSync('.holdfast/named', { recursive: true })
  writeFileSync('.holdfast/named/schema.prisma', content)
  execFileSync('npm', ['run', 'generate', '--', '--schema=.holdfast/named/schema.prisma'])
  return (await import('./.holdfast/named/.holdfast/client/client.ts')).PrismaClient
}

async function migrateAs(url, sql) {
  await using database = open(connectPostgres({ url }))
  await migrate(database, numbered(sql))
}

/** Migrates `lab` next to another service, and returns the URL of the role that runs it. */
async function deploy(name, sql) {
  const url = await ensureDatabase(server.url, name)
  await migrateAs((await createRoles(url, 'mail')).service, 'select 1')
  const roles = await createRoles(url, 'lab', { hasMigrator: true })
  await migrateAs(roles.migrator, sql)
  return roles.service
}

async function placeTwice(Client, connectionString, options) {
  const prisma = new Client({ adapter: new PrismaPg({ connectionString }, options) })
  try {
    await place(prisma, ORDER)
    assert.equal((await place(prisma, ORDER)).isReplayed, true)
  } finally {
    await prisma.$disconnect()
  }
}

test('models without a schema need the schema as an option of the adapter', async () => {
  const url = await deploy('plain', (await generateMigration(PLAIN)).replace(CREATE_SCHEMA, ''))

  await assert.rejects(placeTwice(PrismaClient, url), /public\.orders/)
  await placeTwice(PrismaClient, url, { schema: 'lab' })

  assert.equal((await queryOnce(url, 'select from lab.orders, hf_lab.outbox')).length, 1)
})

test('models that name the schema work with the search paths of production and development', async () => {
  const generated = await generateMigration(NAMED)
  const sql = generated.replace(CREATE_SCHEMA, () =>
    recipe('services/migrations.md', 'to_regnamespace'),
  )
  const Client = await generateClient(NAMED)
  const production = await deploy('named', sql)
  const development = await ensureDatabase(server.url, 'development')
  await migrateAs(development, sql)

  await placeTwice(Client, production)
  await placeTwice(Client, development)

  assert.equal((await queryOnce(production, 'select from lab.orders, hf_lab.outbox')).length, 1)
  await assert.rejects(deploy('unedited', generated), { fix: /#a-schema-per-service/ })
})
