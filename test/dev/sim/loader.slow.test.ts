/**
 * Tests that the simulator loads projects as their usual tools would.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { ask, runOnce } from '../../support/sim-program.ts'
import { type Project, project } from '../../support/sim-project.ts'

/** A project in which the packages of this repository are installed. */
async function installed(
  t: TestContext,
  sources: Readonly<Record<string, string>>,
): Promise<Project> {
  const files = await project(t, sources)
  await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))
  return files
}

const tsconfig = (compilerOptions: object): string => JSON.stringify({ compilerOptions })
const respond = (value: string): string =>
  `export const fetch = async () => Response.json(${value})`
const DECORATORS = { experimentalDecorators: true, emitDecoratorMetadata: true, target: 'es2021' }

test('TypeScript imports resolve aliases, baseUrl, directories, JSON and `.js` specifiers', async (t) => {
  const files = await project(t, {
    'package.json': '{}',
    'base.json': tsconfig({
      baseUrl: 'src',
      paths: { '@lib/*': ['lib/*'] },
      esModuleInterop: true,
    }),
    'tsconfig.json': '{ "extends": "./base.json", /* with a comment */ }',
    'src/lib/color.ts': "export enum Color { Red = 'red' }",
    'src/lib/index.ts': 'export class Box { constructor(readonly size: number) {} }',
    'src/one.ts': 'export default 1',
    'src/data.json': '{ "two": 2 }',
    'src/legacy.js': "module.exports = () => 3; module.exports.default = 'not this'",
    'src/assigned.ts': 'export = 4',
    'src/main.ts': `import { Color } from '@lib/color'
import { Box } from 'lib'
import one from './one.js'
import data from './data.json'
import three from './legacy'
import four = require('./assigned')
${respond("[Color.Red, new Box(0).size, one, data.two, three(), four, (await import('./one')).default]")}`,
  })

  assert.deepEqual(await ask({ entry: files.url('src/main.ts') }), ['red', 0, 1, 2, 3, 4, 1])
})

test('as with tsc, statements between imports run in order, and a namespace can be called', async (t) => {
  const files = await installed(t, {
    'package.json': '{}',
    'tsconfig.json': tsconfig({ module: 'commonjs' }),
    '.env': 'DATABASE_URL=postgres://own@db/app\nFROM_DOTENV=1',
    '.env.example': 'FROM_FILE=2\nOVERRIDDEN=no',
    'config.ts': 'export const seen = { ...process.env }',
    'call.js': 'module.exports = () => true',
    'main.ts': `import * as dotenv from 'dotenv'
dotenv.config({ quiet: true })
import { seen } from './config'
import * as call from './call'
${respond('[seen, call(), process.argv.slice(2)]')}`,
  })
  const options = { envFile: files.url('.env.example'), env: { OVERRIDDEN: '3' }, args: ['-v'] }

  assert.deepEqual(await ask({ entry: files.url('main.ts'), ...options }), [
    { DATABASE_URL: 'postgres://own@db/app', FROM_DOTENV: '1', FROM_FILE: '2', OVERRIDDEN: '3' },
    true,
    ['-v'],
  ])
})

test('TypeScript may import a `const enum` from a file that its package does not export', async (t) => {
  const files = await project(t, {
    'package.json': '{}',
    'node_modules/orm/package.json': '{"exports":{".":"./index.js"}}',
    'node_modules/orm/enums.d.ts': 'export declare const enum Mode { Commit = 2 }',
    'node_modules/orm/enums.js': 'exports.Mode = { Commit: 2 }',
    'plain.js': "try { require('orm/enums') } catch (error) { exports.code = error.code }",
    'main.ts': `import { Mode } from 'orm/enums'
import { code } from './plain'
${respond('[Mode.Commit, code]')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.ts') }), [2, 'MODULE_NOT_FOUND'])
})

test('a JavaScript program sees ts-node, and its options, only after it has registered it', async (t) => {
  const files = await project(t, {
    'main.cjs': `const isListed = () => '.ts' in require.extensions
const before = isListed()
const { options } = require('ts-node').register().config
exports.fetch = () => Response.json([before, isListed(), options])`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.cjs') }), [false, true, {}])
})

test('decorator metadata is that of tsc, also for nullable types, imported enums and cycles', async (t) => {
  const files = await installed(t, {
    'package.json': '{}',
    'tsconfig.json': tsconfig(DECORATORS),
    'shapes.d.ts': 'export interface Shape {}',
    'column.ts':
      "export const Column = () => {}\nexport enum Role { Admin = 'admin' }\nexport enum Level { Low }",
    'post.ts':
      "import { Column } from './column'\nimport { User } from './user'\nexport class Post { @Column author: User }",
    'user.ts': `import { Column, Level, Role } from './column'
import { Post } from './post'
import { Shape } from './shapes'
export class User {
  @Column name: string | null
  @Column role: Role
  @Column level: Level
  @Column post: Post
  @Column shape: Shape
}`,
    'main.ts': `import 'reflect-metadata'
import { User } from './user'
const types = ['name', 'role', 'level', 'post', 'shape'].map((key) => Reflect.getMetadata('design:type', User.prototype, key).name)
${respond('[types, Object.keys(new User())]')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.ts') }), [
    ['String', 'String', 'Number', 'Post', 'Object'],
    [],
  ])
})

test('ES modules keep live bindings, cycles, top-level await and the default export of CommonJS', async (t) => {
  const files = await project(t, {
    'slow.js':
      'await (new Promise((done) => setTimeout(done, 10)))\nexport let count = 0\nexport const add = () => ++count',
    'index.js': "export * from './base.js'\nexport * from './derived.js'",
    'base.js': "import './slow.js'\nexport class Base {}",
    'derived.js': "import { Base } from './index.js'\nexport class Derived extends Base {}",
    'compiled.cjs': 'exports.__esModule = true; exports.default = 1',
    'shadow.js': 'export const Object = `\nconst _x = require("x");\n`',
    'main.js': `import { Base, Derived } from './index.js'
import { add, count } from './slow.js'
import compiled from './compiled.cjs'
import { Object as text } from './shadow.js'
add()
const evaluated = await Function('path', 'return import(path)')(import.meta.dirname + '/slow.js')
${respond('[count, evaluated.count, new Derived() instanceof Base, compiled.default, typeof require, text]')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.js') }), [
    1,
    1,
    true,
    1,
    'undefined',
    '\nconst _x = require("x");\n',
  ])
})

test('incarnations-share-no-module: state in packages, globals and built-in modules does not outlive a process', async (t) => {
  const files = await project(t, {
    'node_modules/counter/index.js': `const fs = require('fs')
const key = Symbol.for('count')
let count = 0
global.uses = (global.uses ?? 0) + 1
module.exports = () => [++count, uses, (globalThis[key] = (globalThis[key] ?? 0) + 1), (fs.uses = (fs.uses ?? 0) + 1)]`,
    'main.js': `import next from 'counter'\n${respond('next()')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.js') }), [1, 1, 1, 1])
  assert.equal('uses' in globalThis, false)
})

test("host-files-are-never-changed, writes-are-private-to-incarnation: a program reads its own writes, and the host's files do not change", async (t) => {
  const files = await project(t, {
    'data/old.txt': 'old',
    'main.js': `import fs from 'node:fs'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
fs.appendFileSync('data/old.txt', '+')
await fs.promises.mkdir('logs')
await pipeline(fs.createReadStream('data/old.txt'), fs.createWriteStream('data/new.txt'))
await using handle = await fs.promises.open('data/new.txt')
const seen = [await text(fs.createReadStream('data/new.txt')), await handle.readFile('utf8'), fs.readdirSync('data')]
${respond('seen')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.js') }), [
    'old+',
    'old+',
    ['new.txt', 'old.txt'],
  ])
  assert.equal(await readFile(files.url('data/old.txt'), 'utf8'), 'old')
  assert.equal(existsSync(files.url('logs')), false)
})

test('password hashes work, with salts from the seed', async (t) => {
  const files = await installed(t, {
    'main.js': `import crypto from 'node:crypto'
import { promisify } from 'node:util'
import argon2 from 'argon2'
import bcrypt from 'bcrypt'
const hashes = [await bcrypt.hash('a', 4), await argon2.hash('a', { memoryCost: 1024 }), bcrypt.hashSync('a', 4)]
const key = await promisify(crypto.scrypt)('a', 'salt', 8, { N: 16 })
const checks = [
  await bcrypt.compare('a', hashes[0]),
  await argon2.verify(hashes[1], 'a'),
  await bcrypt.compare('b', hashes[2]),
  key.equals(crypto.scryptSync('a', 'salt', 8, { N: 16 })),
]
console.log(hashes.join(), crypto.pbkdf2Sync('a', 'salt', 1, 8, 'sha256'))
${respond('checks')}`,
  })

  assert.deepEqual(await ask({ entry: files.url('main.js') }), [true, true, false, true])
})

test('loggers and metrics libraries run, and write nothing to the host', async (t) => {
  const files = await installed(t, {
    'main.js': `import pino from 'pino'
import client from 'prom-client'
import winston from 'winston'
pino({ transport: { target: 'pino/file', options: { destination: 'pino.log' } } }).info('one')
pino(pino.destination('direct.log')).info('two')
winston.createLogger({ transports: [new winston.transports.File({ filename: 'logs/app.log' })] }).info('three')
client.collectDefaultMetrics()
${respond('await client.register.metrics()')}`,
  })

  assert.match(
    String(await ask({ entry: files.url('main.js') })),
    /nodejs_eventloop_lag_mean_seconds/,
  )
  assert.deepEqual(
    ['pino.log', 'direct.log', 'logs'].filter((each) => existsSync(files.url(each))),
    [],
  )
})

test('an unsupported addon is named, and `mocks` replaces its package', async (t) => {
  const files = await project(t, {
    'node_modules/resizer/index.js': "module.exports = require('./fast.node')",
    'node_modules/resizer/fast.node': '',
    'fake.ts': "export default 'fake'",
    'main.js': `import resizer from 'resizer'\n${respond('resizer')}`,
  })
  const entry = files.url('main.js')

  const { violations } = await runOnce({ entry })

  assert.match(violations[0]?.detail ?? '', /addon of 'resizer'.*`mocks`/)
  assert.equal(await ask({ entry, mocks: { resizer: files.url('fake.ts') } }), 'fake')
})

test('errors point to the lines of the original source', async (t) => {
  const files = await project(t, {
    'src/throws.ts': "interface A {\n  a: 1\n}\nenum B { C }\n\nthrow new Error('here')",
    'src/invalid.ts': '\n\nconst = 1',
    'src/missing.ts': "\nimport 'absent'",
  })
  const describe = async (name: string): Promise<string> =>
    (await runOnce({ entry: files.url(`src/${name}.ts`) })).violations[0]?.detail ?? ''

  assert.match(await describe('throws'), /here \(src\/throws\.ts:6\)/)
  assert.match(await describe('invalid'), /SyntaxError.*\(src\/invalid\.ts:3\)/)
  assert.match(
    await describe('missing'),
    /Cannot find module 'absent' from src\/missing\.ts\. Install/,
  )
})

test('a stack in a bundle points to the sources, if its source map exists', async (t) => {
  const files = await project(t, {
    'node_modules/call/index.js': 'export const call = (run) => run()',
    'src/main.ts': `import { call } from 'call'

const stack = call(() => new Error().stack)
${respond('stack')}`,
  })
  const options = { bundle: true, minify: true, sourcemap: true, format: 'esm' } as const
  const absWorkingDir = fileURLToPath(files.url('.'))
  const entryPoints = { mapped: 'src/main.ts', unmapped: 'src/main.ts' }
  await build({ ...options, absWorkingDir, entryPoints, outdir: 'dist' })
  await rm(files.url('dist/unmapped.js.map'))

  const mapped = await ask({ entry: files.url('dist/mapped.js') })
  const unmapped = await ask({ entry: files.url('dist/unmapped.js') })

  assert.match(String(mapped), /src\/main\.ts:3:.*\n.*\/node_modules\/call\/index\.js:1:/)
  assert.match(String(unmapped), /dist\/unmapped\.js:1:/)
})

test("the agent of NestJS's generator does not start its thread", async (t) => {
  const agent = '@nestjs/observe/dist/agent/observe-agent.worker.js'
  const files = await project(t, {
    [`node_modules/${agent}`]: `import { Worker } from 'worker_threads'
export class ObserveAgentWorker { onModuleInit() { new Worker('', { eval: true }) } }`,
    'main.js': `import { ObserveAgentWorker } from '${agent}'
new ObserveAgentWorker().onModuleInit()
${respond('true')}`,
  })

  assert.equal(await ask({ entry: files.url('main.js') }), true)
})

test('a server that takes seconds to start is waited for, and its error listeners are called', async (t) => {
  const files = await project(t, {
    'package.json': '{}',
    'bin/www': `#!/usr/bin/env node
const http = require('http')
const errors = []
process.on('unhandledRejection', (error) => errors.push(error))
process.on('uncaughtException', (error) => errors.push(error))
process.exitCode = 9
async function bootstrap() {
  setTimeout(() => { throw 'thrown' }, 1)
  for (let step = 0; step < 30; step += 1) await new Promise((done) => setTimeout(done, 100))
  http.createServer((_, response) => response.end(JSON.stringify(errors))).listen(3000)
  throw 'rejected'
}
if (require.main === module) bootstrap()`,
  })

  assert.deepEqual(await ask({ entry: files.url('bin/www') }), ['thrown', 'rejected'])
  assert.notEqual(process.exitCode, 9)
})

test('setup scripts run in order, and every run starts from their result', async (t) => {
  const pool = "import pg from 'pg'\nconst pool = new pg.Pool()\n"
  const files = await installed(t, {
    'sql.js': `${pool}pool.query(process.argv[2]).catch((error) => { console.error(error.message); process.exit(3) })`,
    'main.js': pool + respond("(await pool.query('update counts set n = n + 1 returning n')).rows"),
  })
  const run = (sql: string): { entry: URL; args: string[] } => ({
    entry: files.url('sql.js'),
    args: [sql],
  })
  const setup = [run('create table counts (n int)'), run('insert into counts values (1)')]
  const entry = files.url('main.js')

  assert.deepEqual(await ask({ entry, setup }), [{ n: 2 }])
  await assert.rejects(runOnce({ entry, setup: setup.toReversed() }), {
    code: 'HF_CONFIG_INVALID',
    message: /setup script of 'app' failed: exited with code 3[^]*relation "counts" does not exist/,
  })
})

test('a missing file and an unknown option are rejected', async () => {
  const entry = new URL(import.meta.url)

  await assert.rejects(
    runOnce({ entry, envFile: new URL('absent', entry) }),
    /envFile is .*absent, which does not exist/,
  )
  // @ts-expect-error -- JavaScript scenarios are not type-checked.
  await assert.rejects(runOnce({ entry, envfile: entry }), /unknown option 'envfile'/)
})

test('the syntax of Node.js 26 loads in ES modules, CommonJS and TypeScript', async (t) => {
  const body = `const seen = []
{
  using resource = { [Symbol.dispose]: () => seen.push('disposed') }
  seen.push(/(?i:a)[\\p{L}--[b]]/v.test('Ac'), /(?<n>a)|(?<n>b)/.exec('b').groups.n)
}`
  const files = await project(t, {
    'package.json': '{ "type": "module" }',
    'data.json': '1',
    'script.cjs': `${body}\nmodule.exports = seen`,
    'typed.ts': `${body}\nexport { seen as 'the list' }`,
    'main.js': `import one from './data.json' with { type: 'json' }
import script from './script.cjs'
import { 'the list' as typed } from './typed.ts'
${body}
{
  await using resource = { [Symbol.asyncDispose]: async () => seen.push('awaited') }
}
await using outer = null
${respond('[one, script, typed, seen, import.meta.main]')}`,
  })
  const seen = [true, 'b', 'disposed']

  assert.deepEqual(await ask({ entry: files.url('main.js') }), [
    1,
    seen,
    seen,
    [...seen, 'awaited'],
    true,
  ])
})

test('WebAssembly can be imported as an instance, with imports of its own, and as a source', async (t) => {
  const files = await project(t, {
    'b.mjs': 'export const f = () => 7',
    'main.mjs': `import { g } from './a.wasm'
import source compiled from './a.wasm'
${respond('[g(), compiled instanceof WebAssembly.Module]')}`,
  })
  // (module (import "./b.mjs" "f" (func (result i32))) (export "g" (func 0)))
  const sections = [
    '0061736d01000000',
    '0105016000017f',
    '020d01072e2f622e6d6a7301660000',
    '07050101670000',
  ]
  await writeFile(files.url('a.wasm'), Buffer.from(sections.join(''), 'hex'))

  assert.deepEqual(await ask({ entry: files.url('main.mjs') }), [7, true])
})

test('Sentry does not start in a program', async (t) => {
  const files = await installed(t, {
    'package.json': '{ "type": "module" }',
    'main.js': `import * as Sentry from '@sentry/node'
Sentry.init({ dsn: 'http://key@127.0.0.1:1/1' })
${respond('Sentry.isInitialized()')}`,
  })

  assert.equal(await ask({ entry: files.url('main.js') }), false)
})

// Bundlers mark their CommonJS output with this tag, which does not make it an ES module.
test('the default import of CommonJS with the tag `Module` is its module.exports, as in Node.js', async (t) => {
  const files = await project(t, {
    'bundle.cjs': `Object.defineProperty(exports, Symbol.toStringTag, { value: 'Module' })\nexports.greeting = 'hello'`,
    'app.js': `import bundle, { greeting } from './bundle.cjs'
const late = await import('./bundle.cjs')
export const fetch = () => Response.json([bundle.greeting, greeting, late.default.greeting])`,
  })

  assert.deepEqual(await ask({ entry: files.url('app.js') }), ['hello', 'hello', 'hello'])
})
