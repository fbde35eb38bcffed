/** `respondOnce` reads the requests and sends the responses of each web framework. */
import assert from 'node:assert/strict'
import { hash, randomUUID } from 'node:crypto'
import type { Server } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { serve } from '@hono/node-server'
import { All, Controller, Res } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import type { Response as ExpressResponse } from 'express'
import Fastify, { type FastifyInstance, type FastifyReply } from 'fastify'
import { connect } from 'holdfast'
import { type Context, Hono } from 'hono'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import {
  type App,
  listening,
  PATHS,
  type Route,
  send,
  serveExpress,
} from '../../support/idempotent-routes.ts'

const db = new Pool({ connectionString: await freshPostgresUrl() }).on('error', () => {})
const holdfast = connect({ pool: db })
await db.query('create table orders (id text)')
await db.query('create table users (name text unique deferrable initially deferred)')
after(() => Promise.all([holdfast.close(), db.end()]))

const FRAMEWORKS: Record<string, (route: Route) => Promise<App>> = {
  Express: serveExpress,
  async Fastify(route) {
    const app = Fastify()
    app.addContentTypeParser('text/csv', (_request, _stream, done) => done(null))
    app.addHook('onSend', () => new Promise((resolve) => setImmediate(resolve)))
    for (const path of PATHS)
      app.all(path, (request, reply) => route(reply, String(request.headers['user'])))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return listening(app.server)
  },
  Hono(route) {
    const app = new Hono().onError((_error, c) => c.text('failed', 500))
    for (const path of PATHS)
      app.all(path, async (c) => (await route(c, c.req.header('user') ?? '')) as Response)
    const options = { fetch: app.fetch, port: 0, overrideGlobalObjects: false }
    return listening(serve({ ...options, hostname: '127.0.0.1' }) as Server)
  },
  async NestJS(route) {
    class Orders {
      create(res: ExpressResponse): Promise<unknown> {
        return route(res, res.req.get('user') ?? '')
      }
    }
    const { prototype } = Orders
    Res()(prototype, 'create', 0)
    All(PATHS)(prototype, 'create', Object(Object.getOwnPropertyDescriptor(prototype, 'create')))
    Controller()(Orders)
    // oxlint-disable-next-line typescript/no-extraneous-class -- NestJS identifies a module by its class.
    const root = { module: class AppModule {}, controllers: [Orders] }
    const app = await NestFactory.create(root, { logger: false })
    return listening(await app.listen(0, '127.0.0.1'))
  },
}

const order: Route = (target, caller) =>
  holdfast.respondOnce(target, { db, caller }, async ({ tx }) => {
    const id = randomUUID()
    await tx.query('insert into orders values ($1)', [id])
    if (caller === 'thrower') throw new Error('failed')
    if (caller === 'quiet') return { status: 204 }
    const headers = { Location: `/orders/${id}`, link: ['<a>', '<b>'] }
    return { status: 201, headers, body: { id } }
  })

/** Sets a cookie, a header and a status in the way of the framework. */
function setOn(target: object, value: string): void {
  const cookie = `${value}=1`
  // The members identify the framework.
  if ('newResponse' in target) {
    const context = target as Context
    context.header('set-cookie', cookie, { append: true })
    context.header('x-user', value)
    context.status(202)
  } else if ('raw' in target) {
    const reply = target as FastifyReply
    reply.header('set-cookie', cookie).code(202).raw.setHeader('x-user', value)
  } else (target as ExpressResponse).cookie(value, '1').set('x-user', value).status(202)
}

/** The caller's name says how the transaction ends. */
const signUp: Route = (target, caller) => {
  let calls = 0
  setOn(target, 'middleware')
  return holdfast.respondOnce(target, { db, caller }, async ({ tx }) => {
    setOn(target, `call${(calls += 1)}`)
    if (caller === 'throws') throw new Error('failed')
    if (caller === 'fails-to-commit') await tx.query(`insert into users values ('a'), ('a')`)
    if (caller === 'conflicts' && calls === 1)
      await tx.query(`do $$ begin raise serialization_failure; end $$`)
    return { status: Number(caller) || 201 }
  })
}

const countOrders = async (): Promise<number> => (await db.query('select from orders')).rows.length

for (const [name, start] of Object.entries(FRAMEWORKS))
  describe(name, () => {
    let app: App
    before(async () => void (app = await start(order)))
    after(() => app[Symbol.asyncDispose]())

    test('a duplicate gets the status, the headers and the body of the first response', async () => {
      const [key, orders] = [randomUUID(), await countOrders()]
      const first = await send(app, { key, path: '/refunds?a=1&b=2' })
      const body = '{ "note": "a", "cents": 5 }'
      const second = await send(app, { key: `"${key}"`, path: '/refunds?b=2&a=1', body })

      assert.deepEqual([first.isReplayed, second.isReplayed], [false, true])
      for (const { status, text, headers } of [first, second]) {
        assert.deepEqual([status, text], [201, first.text])
        assert.equal(headers.get('location'), `/orders/${JSON.parse(text).id}`)
        assert.equal(headers.get('content-type'), 'application/json; charset=utf-8')
        assert.equal(headers.get('link'), '<a>, <b>')
      }
      assert.equal(await countOrders(), orders + 1)
    })

    test('another method, parameter, query or body is rejected', async () => {
      const key = randomUUID()
      await send(app, { key })
      const paths = [{ path: '/accounts/2/orders' }, { path: '/accounts/1/orders?a' }]

      for (const change of [{ method: 'PUT' }, ...paths, { body: '{"cents":6,"note":"a"}' }]) {
        const { status, headers, text } = await send(app, { key, ...change })
        assert.deepEqual([status, JSON.parse(text).code], [422, 'HF_IDEMPOTENCY_KEY_MISMATCH'])
        assert.equal(headers.get('content-type'), 'application/problem+json')
      }
    })

    test('another route or caller has its own keys', async () => {
      const key = randomUUID()
      for (const change of [{}, { path: '/refunds' }, { user: 'bob' }]) {
        const { status, isReplayed } = await send(app, { key, ...change })
        assert.deepEqual([status, isReplayed], [201, false])
      }
    })

    test('a body that no parser has read is compared or rejected', async () => {
      const sent = { key: randomUUID(), type: 'text/csv' }
      const statuses = [
        (await send(app, { ...sent, body: 'a' })).status,
        (await send(app, { ...sent, body: 'b' })).status,
      ]
      assert.deepEqual(statuses, name === 'Hono' ? [201, 422] : [400, 400])
    })

    test("an error rolls back and reaches the framework's error handler", async () => {
      const orders = await countOrders()
      assert.equal((await send(app, { key: randomUUID(), user: 'thrower' })).status, 500)
      assert.equal(await countOrders(), orders)
    })

    test('only the call of the handler that commits sets cookies and headers', async () => {
      await using own = await start(signUp)
      const request = async (user: string): Promise<unknown> => {
        const { status, headers } = await send(own, { key: randomUUID(), user })
        const cookies = headers.getSetCookie().map((each) => each.split('=')[0])
        return [status, headers.get('x-user'), ...cookies].join(' ')
      }

      assert.equal(await request('commits'), '201 call1 middleware call1')
      assert.equal(await request('conflicts'), '201 call2 middleware call2')
      for (const user of ['throws', 'fails-to-commit', '409', '503'])
        assert.equal(await request(user), `${Number(user) || 500} middleware middleware`)
    })

    test('a response can be empty', async () => {
      const { status, text } = await send(app, { key: randomUUID(), user: 'quiet' })
      assert.deepEqual([status, text], [204, ''])
    })
  })

test("Fastify's response schema leaves its fields out of the stored response", async () => {
  const response = { 201: { type: 'object', properties: { id: { type: 'number' } } } }
  const app = Fastify().post('/users', { schema: { response } }, (_request, reply) =>
    holdfast.respondOnce(reply, { db, caller: 1 }, () => ({
      status: 201,
      body: { id: 1, passwordHash: 'secret' },
    })),
  )
  const request = { url: '/users', headers: { 'idempotency-key': 'k' } }

  for (let count = 0; count < 2; count += 1)
    assert.equal((await app.inject({ ...request, method: 'POST' })).body, '{"id":1}')
})

test("Fastify's preSerialization hooks run once, before the response is stored", async () => {
  const statuses: number[] = []
  const app = Fastify()
  app.addHook('preSerialization', async (_request, _reply, payload) => ({ id: Object(payload).id }))
  app.addHook('preSerialization', async (_request, reply) => void statuses.push(reply.statusCode))
  app.addHook('preSerialization', (request, _reply, data, done) =>
    request.headers['fail'] ? done(new Error('no')) : done(null, { data }),
  )
  app.post('/hooked', (_request, reply) =>
    holdfast.respondOnce(reply, { db, caller: 1 }, () => ({
      status: 201,
      body: { id: 1, passwordHash: 'secret' },
    })),
  )
  const post = (headers = {}) =>
    app.inject({ method: 'POST', url: '/hooked', headers: { 'idempotency-key': 'k', ...headers } })

  assert.equal((await post({ fail: 'yes' })).statusCode, 500)
  for (let count = 0; count < 2; count += 1) assert.equal((await post()).body, '{"data":{"id":1}}')
  assert.deepEqual(statuses, [201, 201])
})

test('a rollback restores a session, and the cookies that a plugin sends later', async () => {
  const session = Object.assign(Object.create({ save() {}, regenerate() {} }), { cart: ['a'] })
  const cookies = new Map([['locale', 'de']])
  const app = Fastify().post('/sign-up', (request, reply) => {
    // This is where `@fastify/session` and `@fastify/cookie` keep them.
    Object.assign(request, { session })
    Object.assign(reply, { [Symbol('fastify.reply.setCookies')]: cookies })
    return holdfast.respondOnce(reply, { db, caller: 1 }, () => {
      session.user = 'ada'
      session.cart.push('b')
      cookies.set('sid', 'ada')
      return { status: 409 }
    })
  })

  await app.inject({ method: 'POST', url: '/sign-up' })

  assert.deepEqual([{ ...session }, [...cookies]], [{ cart: ['a'] }, [['locale', 'de']]])
})

test('a text body gets the slow hash, and still matches the fast one of version 0.4', async () => {
  const app = new Hono().post('/text', (c) =>
    holdfast.respondOnce(c, { db, caller: 1 }, () => ({ status: 201, body: 'of a text' })),
  )
  const post = async (body: string): Promise<number> =>
    (await app.request('/text', { method: 'POST', body, headers: { 'idempotency-key': 'k' } }))
      .status
  const input = JSON.stringify(['POST', '/text', '', hash('sha256', 'tulip77')])
  const fast = hash('sha256', `once:["route","/text","1"]\0k${input}`, 'buffer').subarray(0, 16)

  assert.deepEqual([await post('tulip77'), await post('tulip77')], [201, 201])
  const { rowCount } = await db.query(
    `update hf.inbox set fingerprint = $1 where response ~ 'of a text' and fingerprint <> $1`,
    [fast],
  )

  assert.equal(rowCount, 1)
  assert.deepEqual([await post('tulip77'), await post('tulip78')], [201, 422])
})

test('Hono compares the files of a form, and the handler can still read it', async () => {
  const app = new Hono().post('/files', (c) =>
    holdfast.respondOnce(c, { db, caller: 1 }, async () => ({
      status: 200,
      body: Object.keys(await c.req.parseBody()),
    })),
  )
  const upload = async (content: string): Promise<Response> => {
    const body = new FormData()
    body.set('file', new File([content], 'a.txt'))
    return app.request('/files', { method: 'POST', body, headers: { 'idempotency-key': 'k' } })
  }

  assert.deepEqual(await (await upload('a')).json(), ['file'])
  assert.deepEqual([(await upload('a')).status, (await upload('b')).status], [200, 422])
})

test("the content type selects Fastify's response schema, unless there is a custom serializer", async () => {
  const content = {
    'application/json': { schema: { type: 'object', properties: { a: { type: 'integer' } } } },
    '*/*': { schema: { type: 'object', properties: { b: { type: 'integer' } } } },
  }
  const post = async (
    status: string,
    headers = {},
    app: FastifyInstance = Fastify(),
  ): Promise<string> => {
    app.post('/', { schema: { response: { [status]: { content } } } }, (_request, reply) =>
      holdfast.respondOnce(reply, { db, caller: 1 }, () => ({
        status: 200,
        headers,
        body: { a: 1, b: 2 },
      })),
    )
    return (await app.inject({ method: 'POST', url: '/' })).body
  }

  for (const status of ['200', '2xx', 'default']) assert.equal(await post(status), '{"a":1}')
  assert.equal(await post('200', { 'Content-Type': 'application/hal+json' }), '{"b":2}')
  assert.equal(
    await post(
      '200',
      {},
      Fastify().setReplySerializer(() => 'own'),
    ),
    'own',
  )
})

test('a returned `Headers` is sent, and a `File` in the option `body` is rejected', async () => {
  const headers = new Headers({ location: '/a' })
  const post = async (body: unknown): Promise<Response> =>
    new Hono()
      .onError((error, c) => c.text(error.message, 500))
      .post('/', (c) =>
        holdfast.respondOnce(c, { db, caller: 1, body }, () => ({ status: 200, headers })),
      )
      .request('/', { method: 'POST', headers: { 'idempotency-key': randomUUID() } })
  class Upload {
    name = 'a'
  }

  assert.deepEqual([...(await post(new Upload())).headers], [...headers])
  assert.match(await (await post({ files: [new File(['a'], 'a')] })).text(), /JSON would lose/)
})
