/** Mounts the console in each framework, and overloads it. `test/package` mounts it in Next.js. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type Server, type ServerResponse } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { getRequestListener } from '@hono/node-server'
import { All, Controller, Module, Req, Res } from '@nestjs/common'
import { type AbstractHttpAdapter, NestFactory } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import express from 'express'
import fastify, { type FastifyRequest } from 'fastify'
import { job, startWorker } from 'holdfast'
import { contract, mount, service, sql, system } from 'holdfast/services'
import { createConsole } from 'holdfast/console'
import { type Context, Hono } from 'hono'
import pg from 'pg'
import { z } from 'zod'
import { checkConsole } from '../support/console-check.ts'
import { consoleRequest } from '../support/console-request.ts'
import { eventually } from '../support/eventually.ts'
import { runSql } from '../support/managed-postgres.ts'
import { type PostgresServer, startPostgres } from '../support/postgres-server.ts'

const PATH = '/admin/jobs'
const jobNamed = (name: string) => job({ name, input: z.string(), run() {} })

function userOf(cookie: string | undefined) {
  if (cookie === 'broken') throw new Error('The session store is down.')
  return cookie === undefined
    ? undefined
    : { name: cookie.slice('user='.length), canView: true, canChange: true }
}

describe('a mounted console', () => {
  let database: PostgresServer
  let pool: pg.Pool
  const quiet = () => ({ DATABASE_URL: database.url, HOLDFAST_LOG_OUTPUT: 'none' })
  const nodeHandler = () =>
    createConsole({
      pool,
      user: ({ headers }: { headers: IncomingHttpHeaders }) => userOf(headers.cookie),
    }).node

  before(async () => {
    database = await startPostgres()
    pool = new pg.Pool({ connectionString: database.url, max: 1 })
    await (await startWorker({ jobs: [jobNamed('letter')], environment: quiet() })).drain()
  })
  after(async () => {
    await pool.end()
    await database.stop()
  })

  /** Node.js cannot run the syntax of decorators. */
  async function nest(adapter: AbstractHttpAdapter): Promise<Server> {
    const handle = nodeHandler()
    class Admin {
      open(request: express.Request, response: ServerResponse) {
        return handle(request, response)
      }
    }
    Req()(Admin.prototype, 'open', 0)
    Res()(Admin.prototype, 'open', 1)
    All('jobs')(Admin.prototype, 'open', Object.getOwnPropertyDescriptors(Admin.prototype).open)
    Controller('admin')(Admin)
    class Root {
      readonly name = 'root'
    }
    Module({ controllers: [Admin] })(Root)
    const app = await NestFactory.create(Root, adapter, { logger: false })
    return app.listen(0, '127.0.0.1')
  }

  const inExpress = (parser: express.Handler) =>
    createServer(express().set('env', 'test').use(parser).use(PATH, nodeHandler()))
  const servers: Record<string, () => Server | Promise<Server>> = {
    Express: () => inExpress(express.urlencoded()),
    'Express after express.json()': () => inExpress(express.json()),
    'Express after express.raw()': () => inExpress(express.raw({ type: '*/*' })),
    async Fastify() {
      const app = fastify()
        .addHook('onSend', async () => {})
        .all(
          PATH,
          createConsole({ pool, user: (request: FastifyRequest) => userOf(request.headers.cookie) })
            .node,
        )
      await app.ready()
      return app.server
    },
    Hono() {
      const { fetch } = createConsole({
        pool,
        user: (c: Context) => userOf(c.req.header('cookie')),
      })
      const listener = getRequestListener(
        new Hono().all(PATH, fetch).onError((_, c) => c.text('', 500)).fetch,
        { overrideGlobalObjects: false },
      )
      return createServer((request, response) => void listener(request, response))
    },
    'NestJS on Express': () => nest(new ExpressAdapter()),
    'NestJS on Fastify': () => nest(new FastifyAdapter()),
    // No process sees two requests, as behind a load balancer.
    'node:http, with a new console for each request': () =>
      createServer((request, response) => void nodeHandler()(request, response)),
  }

  for (const [name, create] of Object.entries(servers))
    test(`works in ${name}`, async () => {
      await using server = await create()
      if (!server.listening) await once(server.listen(0, '127.0.0.1'), 'listening')
      const url = `http://127.0.0.1:${Object(server.address()).port}${PATH}`

      assert.equal((await fetch(url, { headers: { cookie: 'broken' } })).status, 500)
      await checkConsole(url)
      if (name === 'Express') await checkConsole(`${url}/`)
    })

  const countBlocked = async () =>
    (await runSql(database.url, `select from pg_stat_activity where wait_event = 'relation'`))
      .length

  function open() {
    const { fetch } = createConsole({ pool, user: () => userOf('user=ada') })
    return (route: string, parameters: object) =>
      fetch(consoleRequest('http://app/', route, parameters))
  }

  test("sheds a flood of blocked reads, times them out, and leaves the application's pool and repairs alone", async (t) => {
    const send = open()
    const read = () => send('GET /api/jobs', { service: 'worker', name: 'letter' })
    // The application holds its only connection throughout.
    const application = await pool.connect()
    t.after(() => application.release(true))
    await application.query('begin; lock table hf.job')
    const blocked = [read(), read()]
    await eventually(async () => assert.equal(await countBlocked(), 2))

    const flood = Array.from({ length: 150 }, read)
    // Those beyond the queue are refused at once, and so before any that waits.
    const refused = await Promise.race([Promise.all(flood.slice(102)), flood[2]])
    assert.ok(Array.isArray(refused) && refused.every(({ status }) => status === 503))
    const pause = { service: 'worker', target: 'worker#letter', pause: true, reason: 'Overload.' }
    assert.equal((await send('POST /api/overrides/set', pause)).status, 200)
    assert.ok((await countBlocked()) <= 2)
    assert.equal(pool.waitingCount, 0)
    for (const response of await Promise.all(blocked))
      assert.match(await response.text(), /HF_DB_\w*TIMEOUT/)

    await application.query('rollback')
    await Promise.all(flood)
    assert.equal((await read()).status, 200)
  })

  test('finds a service that starts later in a schema of its own', async (t) => {
    const send = open()
    await send('GET /api/status', {})
    const invoice = jobNamed('invoice')
    const billing = service(contract('billing', {}), sql(), { handlers: {}, jobs: [invoice] })
    const mounted = await mount(system('shop', { services: [billing] }), {
      environment: { ...quiet(), PORT: '0' },
    })
    t.after(() => mounted.drain())
    const { id } = await mounted.jobs.enqueue(invoice, 'a')

    assert.match(
      await (await send('GET /api/jobs', { service: 'billing', name: 'invoice' })).text(),
      new RegExp(id),
    )
  })
})
