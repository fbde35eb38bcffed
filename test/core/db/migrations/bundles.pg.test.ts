/**
 * A system that esbuild has bundled into one file gives each service its own migrations.
 */
import assert from 'node:assert/strict'
import { cp, readFile, symlink } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { inlineSqlInEsbuild } from '../../../../tools/inline-sql.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { type Project, project } from '../../../support/sim-project.ts'

const serviceModule = (name: string): string => `
  import { contract, service, sql } from 'holdfast/services'
  const db = sql({ migrations: new URL('./migrations/', import.meta.url) })
  export default service(contract('${name}', {}), db, { handlers: {} })`

const SOURCES = {
  'orders/service.js': serviceModule('orders'),
  'orders/migrations/0001_orders.sql': 'create table orders (id text)',
  'ledger/service.js': serviceModule('ledger'),
  'ledger/migrations/0_init/migration.sql': 'create table lines (id text)',
  'main.js': `
    import { serve, system } from 'holdfast/services'
    import ledger from './ledger/service.js'
    import orders from './orders/service.js'
    const environment = { PORT: '0', ...JSON.parse(process.argv[2]) }
    const onTelemetry = (event) => event.phase === 'ready' && console.log(event.service, event.detail)
    await serve(system('shop', { services: [orders, ledger] }), { environment, onTelemetry }).then(
      (running) => running.drain(),
      (error) => console.log(error.code, error.message, error.fix))`,
}

let program: string | undefined

/** Returns a folder that has the sources and their bundle, but no node_modules. */
async function bundle(t: TestContext): Promise<Project> {
  program ??= await buildProgram(await project(t, SOURCES))
  return project(t, { ...SOURCES, 'out/main.js': program })
}

/** Bundles as docs/services/migrations.md describes. */
async function buildProgram(files: Project): Promise<string> {
  const { metafile, warnings } = await build({
    entryPoints: [fileURLToPath(files.url('main.js'))],
    outfile: fileURLToPath(files.url('out/main.js')),
    bundle: true,
    plugins: [inlineSqlInEsbuild],
    platform: 'node',
    format: 'esm',
    minify: true,
    banner: {
      js: "const require = process.getBuiltinModule('module').createRequire(import.meta.url);",
    },
    conditions: ['holdfast-src'],
    nodePaths: [resolve('node_modules')],
    metafile: true,
  })
  const optional = Object.keys(metafile.inputs).filter((path) =>
    /node_modules\/(?:@platformatic|@redis|@electric-sql|kysely|drizzle-orm)\//.test(path),
  )
  assert.deepEqual(optional, [], 'bundling must not need an optional package')
  assert.deepEqual(warnings, [])
  return readFile(files.url('out/main.js'), 'utf8')
}

const copy = (files: Project, name: string, target: string) =>
  cp(files.url(`${name}/migrations`), files.url(target), { recursive: true })

const start = async (files: Project, environment: object) =>
  (await files.node('out/main.js', JSON.stringify(environment))).output

test('each service of a bundle applies the subfolder with its name', async (t) => {
  const files = await bundle(t)
  const environment = { DATABASE_URL: await freshPostgresUrl() }
  await copy(files, 'orders', 'out/migrations/orders')
  assert.match(await start(files, environment), /^HF_MIGRATION_INVALID.*out\/migrations\/ledger/)
  await copy(files, 'ledger', 'out/migrations/ledger')

  const output = await start(files, environment)

  assert.deepEqual(output.trim().split('\n').toSorted(), [
    'ledger migrations applied: 0_init/migration.sql',
    'orders migrations applied: 0001_orders.sql',
  ])
  assert.match(
    await start(files, { ...environment, HOLDFAST_REDIS_URL: 'redis://127.0.0.1:1' }),
    /^HF_CONFIG_INVALID.*'holdfast\/redis'/,
  )
})

test("a service of a bundle never gets another one's migrations, even in its own process", async (t) => {
  const files = await bundle(t)
  await copy(files, 'orders', 'out/migrations')

  const output = await start(files, { HOLDFAST_SERVICES: 'ledger' })

  assert.match(output, /^HF_MIGRATION_INVALID.*'ledger' and 'orders' have the same migrations/)
})

test('a bundle can use the embedded database if PGlite is installed next to it', async (t) => {
  const files = await bundle(t)
  await copy(files, 'orders', 'out/migrations/orders')
  await symlink(resolve('node_modules'), files.url('node_modules'))
  const HOLDFAST_DIR = fileURLToPath(files.url('data'))

  const output = await start(files, { HOLDFAST_SERVICES: 'orders', HOLDFAST_DIR })

  assert.equal(output, 'orders migrations applied: 0001_orders.sql\n')
})
