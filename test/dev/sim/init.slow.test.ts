/**
 * Tests that `holdfast sim init` writes scenarios that run, and that the starter in an error message runs too.
 */
import assert from 'node:assert/strict'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { Flow, SweepResult } from 'holdfast-dev/sim'
import { findEntry } from '../../../packages/dev/src/cli/sim/init/find-entry.ts'
import { findRoutes } from '../../../packages/dev/src/cli/sim/init/find-routes.ts'
import { findSchema } from '../../../packages/dev/src/cli/sim/init/find-schema.ts'
import { ProjectFiles } from '../../../packages/dev/src/cli/sim/init/project-files.ts'
import { loadTarget } from '../../../packages/dev/src/cli/sim/load-target.ts'
import { runCli } from '../../support/command-line.ts'
import { type Project, project, projectWithPackages } from '../../support/sim-project.ts'
import { NOTHING_CHANGED, sweepSome } from './sweep/sweep-some.ts'

const folderOf = (files: Project): string => fileURLToPath(files.url('.'))

const init = async (files: Project, ...args: readonly string[]) =>
  runCli(['sim', 'init', ...args], {}, folderOf(files))

/** Runs the scenario's own flow, or this one, without disturbances. */
async function runScenario(files: Project, flow?: Flow): Promise<SweepResult> {
  const { system, scenario } = await loadTarget(folderOf(files))
  return sweepSome({ system, scenario: { ...scenario, ...(flow && { flows: { flow } }) } }, /^$/)
}

test('the scenario of a project with Knex migrations runs, has no secrets, and is not overwritten', async (t) => {
  const files = await project(t, {
    'package.json':
      '{"name":"@acme/Shop_API","type":"commonjs","scripts":{"start":"node -r dotenv/config src/server"}}',
    '.env':
      'GOOGLE_CLIENT_ID=\nAPI_KEY_LIMIT=5\nJWT_SECRET=do-not-copy\nSMTP_HOST=do-not-copy\nCREDIT_URL=https://me:do-not-copy@api.credits.example/v1\nSELF_URL=http://localhost:3000',
    'knexfile.js': "module.exports = { client: 'pg', connection: process.env.DATABASE_URL }",
    'migrations/1_items.js':
      "exports.up = (knex) => knex.schema.createTable('items', (t) => t.increments())\nexports.down = () => {}",
    'src/server.js': `const knex = require('knex')(require('../knexfile'))
if (!process.env.JWT_SECRET || !process.env.DATABASE_URL) throw new Error('not configured')
if (!process.env.GOOGLE_CLIENT_ID || process.env.API_KEY_LIMIT !== '5') throw new Error('misconfigured')
require('net').connect(587, process.env.SMTP_HOST).on('error', () => {})
require('express')().post('/', async (_, response) => response.json(await knex('items').insert({}, 'id'))).listen(process.env.PORT)`,
  })
  await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))

  const first = await init(files)
  const text = await readFile(files.url('shop-api.sim.mjs'), 'utf8')
  const second = await init(files, 'src/server.js')
  const { findings } = await runScenario(files, async (app) => {
    const response = await app.fetch('/', { method: 'POST' })
    assert.deepEqual(await response.json(), [{ id: 1 }])
  })

  assert.equal(first.code, 0, first.errors)
  assert.match(text, /^ +await app\.fetch\('\/', \{ method: 'POST', json: \{\} \}\)$/m)
  assert.match(text, /vendors: [^]*'api\.credits\.example': \(\) =>[^]*'mail\.invalid': null/)
  assert.doesNotMatch(text + first.out + first.errors, /do-not-copy/)
  assert.match(second.out + second.errors, /already has a scenario, shop-api\.sim\.mjs/)
  assert.deepEqual(findings, [])
})

const CHARGE = "(await fetch('https://api.pay.example/charges', { method: 'POST' })).json()"

/** Each application has only the route `POST /api/orders`, which calls a vendor. */
const FRAMEWORKS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Express: {
    'package.json': '{"scripts":{"start":"node ./bin/www"}}',
    'bin/www': "require('http').createServer(require('../app')).listen(3000)",
    'app.js': `const orders = require('./routes/orders')
const express = require('express')
const [app, api] = [express(), express.Router()]
api.use('/orders', express.json(), orders)
module.exports = app.use('/api', api)`,
    'routes/orders.js': `module.exports = require('express').Router()
  .post('/', async (_, response) => response.json(await ${CHARGE}))`,
  },
  Fastify: {
    'server.js': `import Fastify from 'fastify'
await Fastify().register(import('./orders.js'), { prefix: '/api' }).listen({ port: 3000 })`,
    'orders.js': `export default async (app) => void app.post('/orders', async () => ${CHARGE})`,
  },
  Hono: {
    'src/index.ts': `import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { orders } from './orders.js'
serve(new Hono().basePath('/api').route('/orders', orders))`,
    'src/orders.ts': `import { Hono } from 'hono'
export const orders = new Hono().post('/', async (c) => c.json(await ${CHARGE}))`,
  },
  NestJS: {
    'tsconfig.json': '{"compilerOptions":{"experimentalDecorators":true}}',
    'src/main.ts': `import { Controller, Module, Post } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
@Controller('orders')
class Orders { @Post() async create() { return ${CHARGE} } }
@Module({ controllers: [Orders] })
class App {}
await (await NestFactory.create(App)).setGlobalPrefix('api').listen(3000)`,
  },
}

for (const [name, sources] of Object.entries(FRAMEWORKS)) {
  test(`the flow of a project with ${name} reaches its route and a fake of its vendor`, async (t) => {
    const files = await projectWithPackages(t, sources)

    await init(files)
    const { findings, unchecked } = await runScenario(files)

    // A missed route or vendor would be listed too. This line remains because no disturbance is tried.
    assert.deepEqual([findings, unchecked], [[], [NOTHING_CHANGED]])
  })
}

test("a project of Fastify's generator is started by its tool, and its folders are prefixes", async (t) => {
  const files = await project(t, {
    'package.json': JSON.stringify({
      scripts: { dev: 'fastify start -w -l info dist/app.js' },
      dependencies: { '@fastify/autoload': '*' },
    }),
    'node_modules/fastify-cli/package.json': '{"bin":{"fastify":"cli.js"}}',
    'src/app.ts': '',
    'src/routes/orders/_id/index.ts': "fastify.put('/note', save)",
  })
  const found = new ProjectFiles(folderOf(files))

  const { entry, args } = findEntry(found)

  assert.equal(
    [entry, ...args].join(' '),
    'node_modules/fastify-cli/cli.js start -l info src/app.ts',
  )
  assert.deepEqual(findRoutes(found), [{ method: 'PUT', path: '/orders/:id/note' }])
})

test('a Next.js project is started by `next start`, once it has been built', async (t) => {
  const sources = {
    'package.json': '{"scripts":{"dev":"next dev","start":"next start"}}',
    'node_modules/next/package.json': '{"bin":{"next":"./dist/bin/next"}}',
    'app/(shop)/orders/[id]/route.ts': 'export async function PUT() {}',
  }
  const unbuilt = await init(await project(t, sources))
  const built = new ProjectFiles(folderOf(await project(t, { ...sources, '.next/BUILD_ID': '1' })))

  const { entry, args, env } = findEntry(built)

  assert.match(unbuilt.out + unbuilt.errors, /Run `npx next build`/)
  assert.deepEqual(
    [entry, args, env],
    ['node_modules/next/dist/bin/next', ['start'], { NODE_ENV: 'production' }],
  )
  assert.deepEqual(findRoutes(built), [{ method: 'PUT', path: '/orders/:id' }])
})

test('a project with Redis, BullMQ and SMTP gets fakes', async (t) => {
  const files = await project(t, {
    'package.json': JSON.stringify({
      name: 'mailer',
      type: 'module',
      scripts: { start: 'node server.js' },
      dependencies: { bullmq: '*', ioredis: '*', nodemailer: '*', pg: '*' },
    }),
    'schema.sql': 'create table sent (number int, accepted text)',
    'server.js': `import { Queue, Worker } from 'bullmq'
import express from 'express'
import Redis from 'ioredis'
import nodemailer from 'nodemailer'
import pg from 'pg'
const [pool, redis, queue] = [new pg.Pool(), new Redis(), new Queue('mail')]
new Worker('mail', async ({ data }) => {
  const { accepted } = await nodemailer.createTransport().sendMail({ to: 'ada@example.com' })
  await pool.query('insert into sent values ($1, $2)', [data.number, accepted[0]])
})
express()
  .post('/mails', async (_, response) => response.json(await queue.add('mail', { number: await redis.incr('n') })))
  .listen(3000)`,
  })
  await symlink(new URL('../../../node_modules', import.meta.url), files.url('node_modules'))

  const { out } = await init(files)
  const { findings } = await runScenario(files, async (app) => {
    await app.fetch('/mails', { method: 'POST' })
    await app.advance('1s')
    const sent = await app.sql('mailer')`select * from sent`
    assert.deepEqual(sent, [{ number: 1, accepted: 'ada@example.com' }])
  })

  assert.match(out, /sim-fakes\/bullmq\.cjs[^]*not checked/)
  assert.deepEqual(findings, [])
})

test('the scenario of a Holdfast project runs, and says that its flow needs requests', async (t) => {
  const source = new URL('counter/system.ts', import.meta.url)
  const files = await project(t, { 'system.ts': `export * from '${source.href}'` })

  await init(files)
  const { findings, unchecked } = await runScenario(files)

  assert.deepEqual([findings, unchecked], [[], [NOTHING_CHANGED]])
})

test('holdfast sim says what to write if there is neither a flow nor a workload', async (t) => {
  const source = new URL('counter/system.ts', import.meta.url)
  const files = await project(t, { 'system.ts': `export * from '${source.href}'` })

  const { code, output } = await files.holdfast('sim')

  assert.equal(code, 2)
  assert.match(output, /nothing to simulate[^]*holdfast sim init[^]*flows: \{/)
})

for (const [scripts, entry] of [
  [{ start: 'npm run build && node dist/http.js', build: 'tsc' }, 'src/http.ts'],
  [{ dev: 'cross-env A=1 tsx watch --env-file=.env src/http.ts | pino-pretty' }, 'src/http.ts'],
  [
    { dev: "nodemon --watch 'src/**' --exec ts-node -r tsconfig-paths/register src/http.ts" },
    'src/http.ts',
  ],
  [{ start: 'cd src && node http' }, 'src/http.ts'],
  [{ start: 'nest start' }, 'src/main.ts'],
  [{ dev: 'node tasks.js dev' }, 'src/main.ts'],
  [{ dev: 'nodemon -L src/http.ts --watch "src/**/*.ts" -e ts' }, 'src/http.ts'],
] as const) {
  test(`the entry of ${JSON.stringify(scripts)} is ${entry}`, async (t) => {
    const files = await project(t, {
      'package.json': JSON.stringify({ scripts }),
      'src/http.ts': '',
      'src/main.ts': '',
      'tasks.js': "require('child_process').spawn('nodemon')",
    })

    const command = findEntry(new ProjectFiles(folderOf(files)))

    assert.deepEqual([command.entry, command.args], [entry, []])
  })
}

for (const [sources, schema] of [
  [{ 'prisma/migrations/1_init/migration.sql': '' }, 'prisma/migrations'],
  [{ 'drizzle/meta/_journal.json': '' }, 'drizzle'],
  [
    { 'drizzle/meta/_journal.json': '', 'app.ts': "migrate(db, { migrationsFolder: 'drizzle' })" },
    undefined,
  ],
  [{ 'db/seed.sql': '', 'db/schema.sql': 'create table a ()' }, 'db/schema.sql'],
  [{ 'init.sql': 'insert into a values (1)', 'z.sql': 'CREATE TABLE a (n int)' }, 'z.sql'],
] as const) {
  test(`the schema of a project with ${Object.keys(sources).join(' and ')} is ${schema}`, async (t) => {
    assert.equal(findSchema(new ProjectFiles(folderOf(await project(t, sources)))).schema, schema)
  })
}

test("MikroORM's migrations are run by its command-line tool", async (t) => {
  const files = await project(t, {
    'migrations/Migration1.ts': '',
    'node_modules/@mikro-orm/cli/package.json': '{"bin":{"mikro-orm":"./cli.js"}}',
  })

  const { setup } = findSchema(new ProjectFiles(folderOf(files)))

  assert.deepEqual(setup, [{ entry: 'node_modules/@mikro-orm/cli/cli.js', args: ['migration:up'] }])
})

test('a file that creates tables is a setup script, unless the program imports it', async (t) => {
  const files = await project(t, {
    'a.js': 'sql`create table cache ()`',
    'b.js': 'sql`create table items ()`',
    'server.js': "import './a.js'",
  })

  const { setup } = findSchema(new ProjectFiles(folderOf(files)))

  assert.deepEqual(setup, [{ entry: 'b.js', args: [] }])
})

test("only the files in Drizzle's journal are applied", async (t) => {
  const files = await project(t, {
    'drizzle/meta/_journal.json': '{"entries":[{"tag":"0_a"}]}',
    'drizzle/0_a.sql': 'create table items ()',
    'drizzle/0_abandoned.sql': 'create table items ()',
    'index.js': 'export const fetch = () => new Response()',
  })

  await init(files)

  const { findings, unchecked } = await runScenario(files)
  assert.deepEqual([findings, unchecked], [[], [NOTHING_CHANGED]])
})

for (const [entry, scenarioFile] of [
  ['app.js', 'app.sim.js'],
  ['app.cjs', 'app.sim.mjs'],
] as const) {
  test(`the starter for ${entry} runs when it is saved as ${scenarioFile}`, async (t) => {
    const files = await project(t, {
      [entry]: `process.getBuiltinModule('node:http').createServer((_, response) => response.end('ok')).listen(3000)`,
    })
    const path = fileURLToPath(files.url(entry))
    const fix = await loadTarget(path).catch((error: { readonly fix: string }) => error.fix)
    assert.ok(typeof fix === 'string' && fix.includes(`create ${scenarioFile}`))
    await writeFile(files.url(scenarioFile), fix.slice(fix.indexOf('\n\n')))

    const { findings, unchecked } = await sweepSome(await loadTarget(path), /./)

    // The program responds, but the starter's flow only reads.
    assert.deepEqual([findings, unchecked], [[], [NOTHING_CHANGED]])
  })
}
