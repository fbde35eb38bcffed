/**
 * A program's entry runs as the main module, and a program that is sent requests must listen.
 */
import assert from 'node:assert/strict'
import { symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { project } from '../../support/sim-project.ts'

const plain = system('plain', { services: [] })

const ESM = {
  head: `import { fileURLToPath, pathToFileURL } from 'node:url'
import { realpathSync } from 'node:fs'
import { argv } from 'node:process'`,
  guards: [
    'import.meta.main',
    'import.meta.url === pathToFileURL(process.argv[1]).href',
    "import.meta.url === 'file://' + process.argv[1]",
    'fileURLToPath(import.meta.url) === argv[1]',
    'import.meta.filename === realpathSync(process.argv[1])',
  ],
}
const CJS_GUARDS = [
  'require.main === module',
  'process.mainModule === module',
  'require.main?.filename === __filename',
  'process.argv[1] === __filename',
  '!module.parent',
  "module.id === '.'",
]

const SERVE = `process.getBuiltinModule('node:http')
  .createServer((_, response) => response.end(JSON.stringify({ entry, imported, args: process.argv.slice(2) })))
  .listen(3000)`
const ESM_APP = `#!/usr/bin/env node
${ESM.head}
import { imported } from './lib.js'
const entry = [${ESM.guards.join()}]
${SERVE}`
const CJS_APP = `#!/usr/bin/env node
const { imported } = require('./lib.cjs')
const entry = [${CJS_GUARDS.join()}]
${SERVE}`
const FILES = {
  'lib.js': `${ESM.head}\nexport const imported = [${ESM.guards.join()}]`,
  'lib.cjs': `exports.imported = [${CJS_GUARDS.join()}]`,
  'app.js': ESM_APP,
  'app.ts': `${ESM_APP} as unknown`,
  'app.cjs': CJS_APP,
  'app.cts': `${CJS_APP} as unknown`,
  'untyped/package.json': '{}',
  'untyped/esm.js': ESM_APP.replace('./lib', '../lib'),
  'untyped/cjs.js': CJS_APP.replace('./lib', '../lib'),
  'node_modules/server/app.cjs': CJS_APP.replace('./lib', '../../lib'),
}

for (const [file, guards] of Object.entries({
  'app.js': ESM.guards,
  'app.ts': ESM.guards,
  'link.js': ESM.guards,
  'untyped/esm.js': ESM.guards,
  'app.cjs': CJS_GUARDS,
  'app.cts': CJS_GUARDS,
  'untyped/cjs.js': CJS_GUARDS,
  'node_modules/server/app.cjs': CJS_GUARDS,
})) {
  test(`main guards are true in the entry ${file} and false in its imports, in every process`, async (t) => {
    const files = await project(t, FILES)
    await symlink('app.js', files.url('link.js'))
    const service = { entry: files.url(file) }
    const { argv } = process
    const seen: unknown[] = []

    const { violations } = await simulate(plain, {
      programs: { one: service, two: service },
      seeds: 2,
      faults: [],
      workload: async (w) => {
        for (const name of ['one', 'two']) seen.push((await w.request(name, { path: '/' })).json())
      },
    })

    const expected = { entry: guards.map(() => true), imported: guards.map(() => false), args: [] }
    assert.deepEqual(violations, [])
    assert.deepEqual(seen, [expected, expected, expected, expected])
    assert.equal(process.argv, argv)
  })
}

test("one service's entry is not the main module of another service that imports it", async (t) => {
  const files = await project(t, {
    'one.js': `export const isMain = import.meta.main
export const fetch = () => Response.json(isMain)`,
    'two.js': `import { isMain } from './one.js'
export const fetch = () => Response.json(isMain)`,
  })
  const seen: unknown[] = []

  await simulate(plain, {
    programs: { one: { entry: files.url('one.js') }, two: { entry: files.url('two.js') } },
    seeds: 1,
    faults: [],
    workload: async (w) => {
      for (const name of ['one', 'two']) seen.push((await w.request(name, { path: '/' })).json())
    },
  })

  assert.deepEqual(seen, [true, false])
})

const request: SimulateOptions['workload'] = async (w) => w.request('app', { path: '/' })
const ignoringErrors: SimulateOptions['workload'] = async (w) => request(w)?.catch(() => undefined)

async function violationsOf(
  entry: URL,
  workload: SimulateOptions['workload'],
  allow: SimulateOptions['allow'] = {},
): Promise<string[]> {
  const programs = { app: { entry } }
  const { violations } = await simulate(plain, {
    programs,
    seeds: 1,
    faults: [],
    recoveryTimeout: '1m',
    allow,
    workload,
  })
  return violations.map(({ detail }) => detail)
}

test('a program that is sent a request and never listens is a violation that names the fix', async (t) => {
  const entry = (await project(t, { 'app.js': '' })).url('app.js')
  const message = /app was sent a request but has never listened on a port\. Set its entry/

  assert.match((await violationsOf(entry, ignoringErrors)).join(), message)
  assert.match((await violationsOf(entry, request)).join(), message)
})

test('a CommonJS entry that imports its server behind a guard listens in every seed', async (t) => {
  const files = await project(t, {
    'app.cjs': "if (require.main === module) import('./server.js')",
    'server.js': `import http from 'node:http'
http.createServer((_, response) => response.end()).listen(80)`,
  })

  assert.deepEqual(await violationsOf(files.url('app.cjs'), request), [])
  assert.deepEqual(await violationsOf(files.url('app.cjs'), request), [])
})

test('a worker that is sent no request, and a server that listens late, are not violations', async (t) => {
  const files = await project(t, {
    'worker.js': '',
    'late.js': `import http from 'node:http'
import { scheduler } from 'node:timers/promises'
void scheduler.wait(5000).then(() => http.createServer((_, response) => response.end()).listen(80))`,
  })

  assert.deepEqual(
    await violationsOf(files.url('worker.js'), () => undefined, { emptyWorkload: true }),
    [],
  )
  assert.deepEqual(
    await violationsOf(files.url('late.js'), ignoringErrors, { noResult: ['app GET /'] }),
    [],
  )
})
