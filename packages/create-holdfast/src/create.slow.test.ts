import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import lock from '../../../package-lock.json' with { type: 'json' }
import workspace from '../../../package.json' with { type: 'json' }
import build from '../../../tools/packages/build/package.json' with { type: 'json' }
import libraries from '../../../tools/packages/libraries/package.json' with { type: 'json' }
import { create } from './create.ts'
import { DATABASE_CLIENTS, tarballOf, VENDORED, VERSION, VERSIONS } from './manifest.ts'
import { renderProject } from './project-files.ts'

/** Returns an empty folder, and a function that runs the command with made-up tarballs. */
function setUp(t: TestContext): {
  root: string
  run: (...args: string[]) => Promise<{ code: number; errors: string }>
} {
  const scratch = mkdtempSync(join(tmpdir(), 'create-holdfast-'))
  t.after(() => rmSync(scratch, { recursive: true }))
  for (const name of VENDORED) writeFileSync(join(scratch, tarballOf(name)), name)
  mkdirSync(join(scratch, 'root'))
  const run = async (...args: string[]): Promise<{ code: number; errors: string }> => {
    let errors = ''
    t.mock.method(console, 'log', () => undefined)
    t.mock.method(console, 'error', (text: string) => (errors += text))
    const code = await create([...args, '--yes', '--no-install'], () => scratch)
    t.mock.restoreAll()
    return { code, errors }
  }
  return { root: join(scratch, 'root'), run }
}

test('an application is created by default, in a folder that has only .git, with the packages in vendor', async (t) => {
  const { root, run } = setUp(t)
  const read = (path: string): string => readFileSync(join(root, 'my-shop', path), 'utf8')
  mkdirSync(join(root, 'my-shop/.git'), { recursive: true })

  assert.deepEqual(await run(join(root, 'my-shop'), '--db', 'kysely'), { code: 0, errors: '' })

  const { name, dependencies } = JSON.parse(read('package.json'))
  assert.equal(name, 'my-shop')
  assert.equal(read(dependencies[VENDORED[0]].replace('file:', '')), VENDORED[0])
  assert.match(read('main.ts'), /startWorker/)
  assert.match(read('db.ts'), /new Kysely/)
  assert.match(read('README.md'), /^# my-shop[^]*`node_modules\/holdfast\/dist\/guide\.md`/)
  assert.match(read('.gitignore'), /\.holdfast/)
})

test('no file of an application has the vocabulary of services', () => {
  for (const db of DATABASE_CLIENTS)
    for (const [path, text] of renderProject({ name: 'shop', template: 'app', db }))
      assert.doesNotMatch(`${path} ${text}`, /contract|\bedge|principal|shard/i, path)
})

test('--template services creates a system', async (t) => {
  const { root, run } = setUp(t)
  const read = (path: string): string => readFileSync(join(root, 'my-shop', path), 'utf8')

  const result = await run(join(root, 'my-shop'), '--template', 'services', '--db', 'kysely')

  assert.deepEqual(result, { code: 0, errors: '' })
  assert.equal(JSON.parse(read('package.json')).scripts.dev, 'holdfast dev')
  assert.match(read('system.ts'), /system\('my-shop'/)
  assert.match(read('orders/database.ts'), /holdfast\/kysely/)
  assert.match(read('README.md'), /^# my-shop[^]*## Kysely/)
  assert.match(read('.gitignore'), /\.holdfast/)
})

test('a folder that is not empty, or a file, is rejected and left as it is', async (t) => {
  const { root, run } = setUp(t)
  mkdirSync(join(root, 'shop'))
  writeFileSync(join(root, 'shop/notes'), 'mine')

  const folder = await run(join(root, 'shop'))
  const file = await run(join(root, 'shop/notes'))

  assert.deepEqual([folder.code, file.code], [2, 2])
  assert.match(folder.errors, /is not empty: it contains notes/)
  assert.match(file.errors, /cannot be used as a folder/)
  assert.deepEqual(readdirSync(join(root, 'shop')), ['notes'])
  assert.equal(readFileSync(join(root, 'shop/notes'), 'utf8'), 'mine')
})

test('an invalid name, a missing name or missing tarballs create nothing', async (t) => {
  const { root, run } = setUp(t)
  const names = ['Shop', 'my shop', '1st', "a'b", '.hidden', 'a--b', 'a'.repeat(41)]
  const cases: (readonly [string[], RegExp])[] = [
    ...names.map((name) => [[join(root, name)], /not a valid project name/] as [string[], RegExp]),
    [[join(root, 'holdfast')], /name of a Holdfast package/],
    [[], /Name a folder/],
    [[join(root, 'shop'), '--packages', root], /\.tgz does not exist/],
  ]

  for (const [args, message] of cases) {
    const { code, errors } = await run(...args)
    assert.equal(code, 2)
    assert.match(errors, message)
  }
  assert.deepEqual(readdirSync(root), [])
})

test('the scaffolder rejects an old Node, Bun and Deno', () => {
  const runtimes = [
    ['node', '25.9.0', /needs Node\.js 26 or later, but this is Node\.js 25\.9\.0/],
    ['bun', '1.3.0', /but this is Bun 1\.3\.0/],
    ['deno', '2.5.0', /but this is Deno 2\.5\.0/],
  ] as const
  for (const [key, value, message] of runtimes) {
    const pretend = `Object.defineProperty(process.versions, '${key}', { value: '${value}' })`
    const args = [
      `--import=data:text/javascript,${pretend}`,
      'packages/create-holdfast/bin/create-holdfast.js',
    ]
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.equal(status, 3)
    assert.match(stderr, message)
  }
})

test('services with Drizzle have only generated migrations', () => {
  const paths = [...renderProject({ name: 'shop', template: 'services', db: 'drizzle' }).keys()]

  assert.deepEqual(
    paths.filter((path) => /^orders.*\.sql$/.test(path)),
    ['orders/migrations/0000_orders.sql'],
  )
})

test('a project uses the versions that Holdfast is tested with', () => {
  const { 'drizzle-kit': _, ...shared } = VERSIONS
  const tested = {
    // The manifest has a range for it, because the runtime depends on it.
    pg: lock.packages['node_modules/pg'].version,
    ...workspace.devDependencies,
    ...build.dependencies,
    ...libraries.dependencies,
  }

  assert.partialDeepStrictEqual(tested, shared)
})

test('all packages and the changelog have the same version', () => {
  for (const folder of ['.', ...readdirSync('packages').map((name) => `packages/${name}`)])
    assert.equal(JSON.parse(readFileSync(`${folder}/package.json`, 'utf8')).version, VERSION)
  assert.ok(readFileSync('CHANGELOG.md', 'utf8').includes(`\n## ${VERSION}`))
})
