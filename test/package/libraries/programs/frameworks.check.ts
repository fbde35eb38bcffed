/** Each web framework serves the routes of a system, with and without its own body parser. */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Server } from 'node:net'
import { test } from 'node:test'
import { serve } from '@hono/node-server'
import { Module } from '@nestjs/common'
import { type AbstractHttpAdapter, NestFactory } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import express from 'express'
import Fastify from 'fastify'
import type { Environment } from 'holdfast'
import {
  command,
  contract,
  mount,
  query,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import { applicationUser } from 'holdfast/auth'
import { expressMiddleware, keepRawBody } from 'holdfast/express'
import { fastifyPlugin } from 'holdfast/fastify'
import { honoMiddleware } from 'holdfast/hono'
import { HoldfastModule } from 'holdfast/nestjs'
import { Hono } from 'hono'
import { z } from 'zod'
import { assertResponse, createEnvironment, eventually, post } from './support.ts'

const SECRET = 'a-secret-of-sixteen-bytes'
const ADA = { 'x-user': 'ada' }
const Note = z.object({ id: z.string() })

const notes = contract(
  'notes',
  {
    add: command({
      input: Note,
      output: z.string(),
      idempotencyKey: ({ id }) => id,
      idempotencyScope: 'principal',
      http: { route: 'POST /notes', form: true },
    }),
    has: query({ input: Note, output: z.boolean(), http: { route: 'GET /notes/:id' } }),
    hook: command({
      input: Note,
      output: z.string(),
      idempotencyKey: ({ id }) => id,
      http: { route: 'POST /hook', webhook: { scheme: 'github' } },
    }),
  },
  { principal: z.object({ id: z.string() }) },
)

function createSystem(onSlowRequest: () => Promise<void>): System {
  const declared = service(notes, sql({ migrations: 'migrations' }), {
    authenticate: applicationUser(),
    authorize: { add: 'authenticated', has: 'anyone', hook: 'anyone' },
    handlers: {
      async add({ tx, input: { id }, principal, response }) {
        // The primary key makes a second execution fail.
        await tx.query('insert into notes values ($1)', [id])
        if (id === 'broken') throw new Error('the handler fails')
        if (id === 'slow') await onSlowRequest()
        response.setCookie('last', id)
        return `${id} by ${principal?.id}`
      },
      has: async ({ tx, input }) =>
        (await tx.query('select id from notes where id = $1', [input.id])).rowCount > 0,
      hook: ({ input }) => input.id,
    },
  })
  return system('app', { services: [declared] })
}

function findUser(id: unknown): object | undefined {
  if (id === 'unreadable') throw new Error('the session store fails')
  return id === undefined ? undefined : { id }
}

const user = ({ headers }: Pick<IncomingMessage, 'headers'>) => findUser(headers['x-user'])

type Start = (
  declared: System,
  environment: Environment,
) => Promise<{ server: Server; stop: () => Promise<unknown> }>

const onExpress =
  (...parsers: express.RequestHandler[]): Start =>
  async (declared, environment) => {
    const mounted = await mount(declared, { environment })
    const app = express().set('env', 'test')
    const server = app
      .use('/api', ...parsers, expressMiddleware(mounted, { user }))
      .listen(0, '127.0.0.1')
    return { server, stop: () => mounted.drain(server) }
  }

const onFastify: Start = async (declared, environment) => {
  const mounted = await mount(declared, { environment })
  const app = Fastify()
  await app.register(fastifyPlugin(mounted, { user }), { prefix: '/api' })
  await app.listen({ port: 0, host: '127.0.0.1' })
  return { server: app.server, stop: () => mounted.drain(app.server).then(() => app.close()) }
}

const onHono =
  (...readers: ('json' | 'text')[]): Start =>
  async (declared, environment) => {
    const mounted = await mount(declared, { environment })
    const app = new Hono().onError((_, c) => c.body(null, 500))
    app.use(async (c, next) => {
      if (c.req.header('content-type') === 'application/json')
        for (const reader of readers) await c.req[reader]()
      await next()
    })
    app.use(
      honoMiddleware(mounted, { prefix: '/api', user: (c) => findUser(c.req.header('x-user')) }),
    )
    const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' })
    return { server, stop: () => mounted.drain(server) }
  }

const onNest =
  (Adapter: new () => AbstractHttpAdapter, bodyParser: boolean): Start =>
  async (declared, environment) => {
    const useFactory = () => ({ system: declared, environment, user })
    @Module({ imports: [HoldfastModule.forRootAsync({ useFactory })] })
    class AppModule {}
    const app = await NestFactory.create(AppModule, new Adapter(), {
      bodyParser,
      rawBody: true,
      logger: false,
      abortOnError: false,
    })
    await app.setGlobalPrefix('api').listen(0, '127.0.0.1')
    return { server: app.getHttpServer(), stop: () => app.close() }
  }

/** In these applications a parser may discard the bytes, which a webhook needs. */
const LOSSY: Record<string, Start> = {
  'Express with parsers': onExpress(express.json(), express.urlencoded({ extended: true })),
  'Hono after json()': onHono('json'),
  'Hono after json() and text()': onHono('json', 'text'),
}

const APPLICATIONS: Record<string, Start> = {
  Express: onExpress(),
  'Express with keepRawBody': onExpress(express.json({ verify: keepRawBody })),
  Fastify: onFastify,
  'NestJS on Express': onNest(ExpressAdapter, false),
  'NestJS on Express with parsers': onNest(ExpressAdapter, true),
  'NestJS on Fastify': onNest(FastifyAdapter, false),
  'NestJS on Fastify with parsers': onNest(FastifyAdapter, true),
  Hono: onHono(),
  'Hono after text()': onHono('text'),
  ...LOSSY,
}

for (const [name, start] of Object.entries(APPLICATIONS)) {
  test(name, async (t) => {
    const released = Promise.withResolvers<void>()
    const onSlowRequest = t.mock.fn(() => released.promise)
    const environment = {
      ...(await createEnvironment()),
      HOLDFAST_WEBHOOK_SECRET_NOTES_HOOK: SECRET,
    }
    const { server, stop } = await start(createSystem(onSlowRequest), environment)
    t.after(() => server.listening && stop())
    if (!server.listening) await once(server, 'listening')
    const api = `http://127.0.0.1:${Object(server.address()).port}/api`
    const add = (id: unknown, headers: object = ADA) =>
      post(`${api}/notes`, JSON.stringify({ id }), headers)

    await t.test("a repeated command runs once, as the application's user", async () => {
      assert.match((await add('a')).headers.getSetCookie().join('\n'), /^last=a;[^\n]*$/)
      await assertResponse(add('a'), 200, /a by ada/)
      await assertResponse(fetch(`${api}/notes/a`), 200, /true/)
      const form = { ...ADA, 'content-type': 'application/x-www-form-urlencoded' }
      await assertResponse(post(`${api}/notes`, 'id=b', form), 200, /b by ada/)
    })

    await t.test('each error has its status, and a failed handler rolls back', async () => {
      await assertResponse(add(1), 400, /HF_INPUT_INVALID/)
      await assertResponse(add('c', {}), 401)
      await assertResponse(add('c', { 'x-user': 'unreadable' }), 500, /^(?!.*HF_)/s)
      await assertResponse(fetch(`${api}/notes/a/b`), 404, /^(?!.*HF_)/s)
      await assertResponse(add('broken'), 500, /HF_/)
      await assertResponse(fetch(`${api}/notes/broken`), 200, /false/)
    })

    await t.test('a webhook is verified only against the bytes that were sent', async () => {
      const body = '{ "id" : "signed" }'
      const signature = createHmac('sha256', SECRET).update(body).digest('hex')
      const sent = post(`${api}/hook`, body, {
        'x-hub-signature-256': `sha256=${signature}`,
        'x-github-delivery': '1',
      })
      if (name in LOSSY && !(await sent).ok) await assertResponse(sent, 500, /HF_CONFIG_INVALID/)
      else await assertResponse(sent, 200, /signed/)
    })

    await t.test(
      'a request in flight completes at shutdown, and closes its connection',
      async () => {
        const inFlight = add('slow')
        await eventually(() => assert.equal(onSlowRequest.mock.callCount(), 1))
        const stopped = stop()
        released.resolve()
        await assertResponse(inFlight, 200, /slow by ada/)
        assert.equal((await inFlight).headers.get('connection'), 'close')
        await stopped
        await assert.rejects(add('late'))
      },
    )
  })
}
