/** Runs the applications of `examples/mount`, and variants of them, on real servers. */
/* oxlint-disable no-extraneous-class -- NestJS identifies a module by its class. */
import assert from 'node:assert/strict'
import { createHmac, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Agent, request as httpRequest } from 'node:http'
import { after, before, describe, test } from 'node:test'
import { serve } from '@hono/node-server'
import { type DynamicModule, type Provider, Scope } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import express from 'express'
import Fastify from 'fastify'
import { contract, mount, type MountedSystem, query, service, sql, system } from 'holdfast/services'
import { expressMiddleware } from 'holdfast/express'
import { fastifyPlugin } from 'holdfast/fastify'
import { honoMiddleware } from 'holdfast/hono'
import { HoldfastModule, HoldfastService } from 'holdfast/nestjs'
import { Hono } from 'hono'
import { z } from 'zod'
import {
  type Application,
  portOf,
  Prices,
  type Settings,
} from '../../examples/mount/application.ts'
import { startExpress } from '../../examples/mount/express.ts'
import { startFastify } from '../../examples/mount/fastify.ts'
import { startHono } from '../../examples/mount/hono.ts'
import { startNest } from '../../examples/mount/nestjs.ts'
import { createShop, shop } from '../../examples/mount/system.ts'
import manifest from '../../package.json' with { type: 'json' }
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'

const SECRET = 'a-secret-of-sixteen-bytes'
const ADA = { cookie: 'session=ada-session' }
const JSON_TYPE = { 'content-type': 'application/json' }
const FORM_TYPE = { 'content-type': 'application/x-www-form-urlencoded' }

let environment: Settings['environment']
before(async () => {
  environment = {
    PORT: '0',
    DATABASE_URL_ORDERS: await freshPostgresUrl(),
    HOLDFAST_WEBHOOK_SECRET_ORDERS_PAID: SECRET,
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
})

/** Holds the request for the product `slow`, and fails if it is used after NestJS has closed it. */
class SlowPrices extends Prices {
  readonly entered = Promise.withResolvers<void>()
  readonly released = Promise.withResolvers<void>()
  isClosed = false

  override async centsOf(sku: string): Promise<number> {
    if (sku === 'slow') {
      this.entered.resolve()
      await this.released.promise
    }
    assert.equal(this.isClosed, false)
    return super.centsOf(sku)
  }

  onModuleDestroy(): void {
    this.isClosed = true
  }
}

function post(url: string, body: string, headers: object = {}): Promise<Response> {
  return fetch(url, { method: 'POST', body, headers: { ...JSON_TYPE, ...headers } })
}

function order(sku = 'mug', id: string = randomUUID()): string {
  return JSON.stringify({ id, sku })
}

function sign(body: string): object {
  const signature = createHmac('sha256', SECRET).update(body).digest('hex')
  return { 'x-hub-signature-256': `sha256=${signature}`, 'x-github-delivery': randomUUID() }
}

async function assertResponse(
  pending: Promise<Response> | Response,
  status: number,
  text = /^/,
): Promise<void> {
  const response = await pending
  const body = await response.text()
  assert.equal(response.status, status, body)
  assert.match(body, text)
}

const FRAMEWORKS: Readonly<Record<string, (settings: Settings) => Promise<Application>>> = {
  Express: startExpress,
  Fastify: startFastify,
  Hono: startHono,
  'NestJS on Express': (settings) => startNest(settings, new ExpressAdapter()),
  'NestJS on Fastify': (settings) => startNest(settings, new FastifyAdapter()),
}

for (const [name, start] of Object.entries(FRAMEWORKS)) describe(name, () => testExample(start))

function testExample(start: (settings: Settings) => Promise<Application>): void {
  const prices = new SlowPrices()
  let application: Application
  const url = (path: string): string => `http://127.0.0.1:${application.port}${path}`
  before(async () => {
    const delayed = { ...environment, HOLDFAST_SHUTDOWN_DELAY_MS: '200' }
    application = await start({ port: 0, prices, environment: delayed })
  })
  after(() => prices.released.resolve())
  after(() => application.stop())

  test("serves declared routes below the prefix, as the application's user", async () => {
    const id = randomUUID().repeat(4)
    const placed = await post(url('/api/orders'), order('sofa', id), ADA)
    assert.deepEqual(await placed.json(), { cents: 60_000 })
    assert.match(placed.headers.getSetCookie().join('\n'), /^lastOrder=[^\n]+$/)
    await assertResponse(fetch(url(`/api/orders/${id}`), { headers: ADA }), 200, /60000/)
    const ben = { cookie: 'session=ben-session' }
    await assertResponse(fetch(url(`/api/orders/${id}`), { headers: ben }), 422, /notFound/)
    await assertResponse(post(url('/api/orders'), order()), 401)
    await assertResponse(
      post(url('/api/orders'), order(), { ...ADA, origin: 'https://a.test' }),
      403,
    )
    await assertResponse(
      post(url('/api/orders'), `id=f${id}&sku=mug`, { ...ADA, ...FORM_TYPE }),
      200,
    )
  })

  test('leaves all other routes, and their body parser, to the application', async () => {
    await assertResponse(post(url('/api/echo'), '{ "a": 1 }'), 200, /^{"a":1}$/)
    await assertResponse(post(url('/orders'), order(), ADA), 404)
    await assertResponse(post(url('/api/orders/place'), order(), ADA), 404)
    await assertResponse(fetch(url('/api/orders/a/b'), { headers: ADA }), 404, /^(?!.*HF_)/s)
  })

  test('verifies a webhook against the bytes that were sent', async () => {
    const body = `{ "orderId" :\n"\\u00e9${randomUUID()}" }`
    await assertResponse(post(url('/api/webhooks/paid'), `${body} `, sign(body)), 401)
    assert.ok((await post(url('/api/webhooks/paid'), body, sign(body))).ok)
  })

  test('at shutdown, a request in flight completes and every response closes its connection', async () => {
    await assertResponse(fetch(url('/ready')), 200)
    const inFlight = post(url('/api/orders'), order('slow'), ADA)
    await prices.entered.promise
    const stopped = application.stop()
    // On a slow machine, the shutdown delay may end before the probe arrives.
    const probe = await fetch(url('/ready')).catch(() => {})
    if (probe) assert.deepEqual([probe.status, probe.headers.get('connection')], [503, 'close'])
    prices.released.resolve()
    assert.equal((await inFlight).headers.get('connection'), 'close')
    await assertResponse(inFlight, 200, /1200/)
    await stopped
    await assert.rejects(fetch(url('/ready')))
  })
}

/** Reads the body, and leaves the `{}` that any parser of Express 4 sets. */
const discardBody: express.RequestHandler = (request, _, next) => {
  Object.assign(request, { body: {}, param() {} })
  request.resume().once('end', next)
}

describe('behind other middleware', () => {
  const options = { user: () => ({ id: 'ada' }) }
  const large = order('x'.repeat(1_100_000))
  const paid = '{"orderId":"o1"}'
  let mounted: MountedSystem
  before(async () => {
    const http = { cors: { origins: ['https://app.test'] } }
    mounted = await mount(system('shop', { services: shop.services, http }), { environment })
  })
  after(() => mounted.drain())

  test('Express: parsed bodies work without the raw bytes, except for webhooks', async () => {
    const app = express()
    app.use('/early', expressMiddleware(mounted, options))
    app.use('/lost', discardBody, expressMiddleware(mounted, options))
    app.use(express.json({ limit: '5mb' }), express.urlencoded({ extended: true }))
    app.use('/bigint', expressMiddleware(mounted, { user: () => ({ id: 1n }) }))
    app.use('/no-id', expressMiddleware(mounted, { user: () => ({ name: 'ada' }) }))
    app.use(expressMiddleware(mounted, options)).set('env', 'test')
    await using server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const origin = `http://127.0.0.1:${portOf(server)}`
    await assertResponse(post(`${origin}/orders`, order()), 200)
    await assertResponse(post(`${origin}/orders`, 'id=a%26b&sku=sofa', FORM_TYPE), 200, /60000/)
    await assertResponse(post(`${origin}/orders`, 'id=a&sku[b]=c', FORM_TYPE), 500, /HF_CONFIG/)
    await assertResponse(post(`${origin}/orders`, '{"id":"a","sku":"b","c":1e999}'), 400)
    await assertResponse(post(`${origin}/orders`, large), 413, /HF_BODY_TOO_LARGE/)
    await assertResponse(post(`${origin}/webhooks/paid`, paid, sign(paid)), 500, /HF_CONFIG/)
    await assertResponse(post(`${origin}/lost/orders`, order()), 500, /HF_CONFIG/)
    const postChunked = (path: string, text: string) =>
      fetch(origin + path, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: new Blob([text]).stream(),
        duplex: 'half',
      })
    await assertResponse(postChunked('/lost/orders', order()), 500, /HF_CONFIG/)
    await assertResponse(postChunked('/orders', '{}'), 400, /HF_INPUT_INVALID/)
    assert.ok((await post(`${origin}/early/webhooks/paid`, paid, sign(paid))).ok)
    await assertResponse(post(`${origin}/bigint/orders`, order()), 500, /BigInt/)
    await assertResponse(post(`${origin}/no-id/orders`, order()), 401)
  })

  test('Express: the rest of a body that other middleware has begun to read is rejected', async () => {
    const hasRead = Promise.withResolvers<void>()
    const app = express().use((request, _, next) => {
      request.once('data', () => next()).once('data', hasRead.resolve)
    })
    await using server = app.use(expressMiddleware(mounted, options)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const target = { host: '127.0.0.1', port: portOf(server), path: '/orders', agent: false }
    const request = httpRequest({ ...target, method: 'POST', headers: FORM_TYPE })
    const responded = once(request, 'response')
    request.write('sku=sofa&')
    await hasRead.promise
    request.end('id=partial&sku=mug')
    const [response] = await responded
    assert.equal(response.resume().statusCode, 500)
  })

  test('Fastify: a prefix with a parameter is rejected', async () => {
    await using app = Fastify()
    const register = async () => app.register(fastifyPlugin(mounted), { prefix: '/:team' })
    await assert.rejects(register, /prefix must be a path/)
  })

  test("Fastify: keeps the hooks' headers, answers preflights and limits the body", async () => {
    await using app = Fastify({ bodyLimit: 5_000_000 })
    app.addHook('onRequest', async (_, reply) => {
      reply.header('set-cookie', 'a=1').header('vary', 'accept')
    })
    app.addHook('preHandler', async (request) => {
      // Sanitizers replace the body with a copy, which is no longer a Buffer.
      request.body = {}
    })
    await app.register(fastifyPlugin(mounted, options))
    const origin = await app.listen({ port: 0, host: '127.0.0.1' })
    assertKeepsHeaders(await post(`${origin}/orders`, order()))
    await assertResponse(post(`${origin}/orders`, large), 413, /HF_BODY_TOO_LARGE/)
    const preflight = { method: 'OPTIONS', headers: { origin: 'https://app.test' } }
    const { headers } = await fetch(`${origin}/orders/o1`, preflight)
    assert.equal(headers.get('access-control-allow-origin'), 'https://app.test')
  })

  test("Hono: keeps the middleware's headers, limits the body and reports a lost one", async () => {
    const app = new Hono()
    app.use(async (c, next) => {
      c.header('set-cookie', 'a=1')
      c.header('vary', 'accept')
      await (c.req.header('x-raw') === undefined ? c.req.text() : c.req.raw.text())
      await next()
    })
    app.use(honoMiddleware(mounted, options))
    const send = async (body: string, headers = {}): Promise<Response> =>
      app.request('/orders', { method: 'POST', body, headers: { ...JSON_TYPE, ...headers } })
    assertKeepsHeaders(await send(order()))
    await assertResponse(send(large), 413, /HF_BODY_TOO_LARGE/)
    await assertResponse(send(order(), { 'x-raw': '1' }), 500, /HF_CONFIG/)
    assert.throws(() => honoMiddleware(mounted, { prefix: '/api/' }), /prefix must be a path/)
  })

  test('a user that no service accepts is rejected', () => {
    const other = { ...mounted, system: system('empty', { services: [] }) }
    for (const adapter of [expressMiddleware, fastifyPlugin, honoMiddleware])
      assert.throws(() => adapter(other, options), /no service of 'empty' accepts it/)
  })
})

/** Sends the path as it is. `fetch` would normalize it. */
async function statusOf(port: number, path: string, agent?: Agent): Promise<number | undefined> {
  const request = httpRequest({ host: '127.0.0.1', port, path, agent: agent ?? false }).end()
  const [response] = await once(request, 'response')
  return response.resume().statusCode
}

const reports = contract('reports', {
  read: query({
    input: z.object({ team: z.string() }),
    output: z.string(),
    http: { route: 'GET /teams/:team/report' },
  }),
})
const reporting = system('reporting', {
  services: [
    service(reports, sql({ migrations: new URL('../dev/testing/migrations/', import.meta.url) }), {
      authorize: { read: 'anyone' },
      handlers: { read: () => 'confidential' },
    }),
  ],
})

describe("a route without a user, behind the application's own checks", () => {
  let own: Settings['environment']
  before(async () => {
    own = { ...environment, DATABASE_URL_REPORTS: await freshPostgresUrl() }
  })

  test('no spelling of a path avoids the middleware of that path', async (t) => {
    const mounted = await mount(reporting, { environment: own })
    t.after(() => mounted.drain())
    const guarded = '/api/teams/:team/report'
    const withExpress = express()
      .get(guarded, (_, response) => void response.sendStatus(403))
      .use((request, _, next) => {
        // Express 4 removes both slashes together with the prefix.
        request.url = request.url.replace('/api//', '/api/')
        next()
      })
      .use('/api', expressMiddleware(mounted))
    const withHono = new Hono()
      .use(guarded, async (c) => c.body(null, 403))
      .use(honoMiddleware(mounted, { prefix: '/api' }))
    await using first = withExpress.listen(0, '127.0.0.1')
    await using second = serve({ fetch: withHono.fetch, port: 0, hostname: '127.0.0.1' })
    await Promise.all([once(first, 'listening'), once(second, 'listening')])
    const paths = [
      '/api/teams/a/report',
      '/api//teams/a/report',
      '/api/teams/a#/report',
      '/api/%74eams/a/report',
      '/api/x/../teams/a/report',
      '/api/x/%2e%2e/teams/a/report',
      String.raw`/api\teams/a/report`,
    ]
    const served = await Promise.all(
      [first, second].flatMap((server, index) =>
        paths.map(async (path) =>
          (await statusOf(portOf(server), path)) === 200 ? [`${index} ${path}`] : [],
        ),
      ),
    )
    assert.deepEqual(served.flat(), [])
  })

  const start = async (
    scope: Scope,
    unguarded: readonly string[] = [],
    declared = reporting,
  ): Promise<void> => {
    const useFactory = () => ({ system: declared, environment: own, unguarded })
    const guard = { provide: APP_GUARD, scope, useFactory: () => ({ canActivate: () => false }) }
    const imports = [HoldfastModule.forRootAsync({ useFactory })]
    const root = { module: class AppModule {}, imports, providers: [guard] }
    const app = await NestFactory.create(root, { logger: false, abortOnError: false })
    try {
      await app.init()
    } finally {
      await app.close()
    }
  }

  test('NestJS does not start if a global guard seems to protect it', async () => {
    await assert.rejects(start(Scope.DEFAULT), /global guards do not protect reports.read/)
    await assert.rejects(start(Scope.REQUEST), /global guards do not protect reports.read/)
    await assert.rejects(start(Scope.DEFAULT, ['reports.reed']), /`unguarded` has reports.reed/)
    await start(Scope.DEFAULT, ['reports.read'])
  })

  test('nor if a route that needs a user would skip a global guard', async () => {
    await assert.rejects(
      start(Scope.DEFAULT, [], shop),
      /do not protect orders.place, orders.get\b(?!,)/,
    )
  })
})

function assertKeepsHeaders({ headers }: Response): void {
  assert.deepEqual(
    headers.getSetCookie().map((each) => each.split('=')[0]),
    ['a', 'lastOrder'],
  )
  assert.equal(headers.get('vary'), 'accept, origin')
}

test("the services serve until the application's requests have ended, and no connection outlasts them", async (t) => {
  const mounted = await mount(shop, { environment })
  const [entered, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const app = new Hono().use(honoMiddleware(mounted, { user: () => ({ id: 'ada' }) }))
  const place = async (): Promise<Response> =>
    app.request('/orders', { method: 'POST', body: order(), headers: JSON_TYPE })
  app.get('/own', async () => {
    entered.resolve()
    await released.promise
    return new Response(null, { status: (await place()).status })
  })
  const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' })
  await once(server, 'listening')
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  t.after(() => agent.destroy())
  const port = portOf(server)
  const inFlight = statusOf(port, '/own', agent)
  await entered.promise

  const drained = mounted.drain(server)
  await eventually(() => !server.listening, 'the server stops listening')
  released.resolve()

  assert.equal(await inFlight, 200)
  await assert.rejects(statusOf(port, '/own', agent))
  await drained
  await assertResponse(place(), 503, /HF_DRAINING/)
  assert.equal((await mounted.inspect())[0]?.phase, 'stopped')
})

const createModule = (injected: Provider[], own: Provider[] = []): DynamicModule => {
  const prices = { module: class PricesModule {}, providers: injected, exports: [Prices] }
  const holdfast = HoldfastModule.forRootAsync({
    imports: [prices],
    inject: [Prices],
    useFactory: (each: Prices) => ({ system: createShop(each), environment }),
  })
  return { module: class AppModule {}, imports: [holdfast], providers: own }
}

const recorder = (phases: unknown[]): Provider => ({
  provide: 'recorder',
  inject: [HoldfastService],
  useFactory: (holdfast: HoldfastService) => ({
    onModuleDestroy: async () => phases.push((await holdfast.mounted?.inspect())?.[0]?.phase),
  }),
})

describe('HoldfastModule', () => {
  const nestOptions = { logger: false, abortOnError: false } as const

  for (const Adapter of [ExpressAdapter, FastifyAdapter]) {
    test(`drains before even the root module's providers close, with ${Adapter.name}`, async () => {
      const phases: unknown[] = []
      const app = await NestFactory.create(
        createModule([Prices], [recorder(phases)]),
        new Adapter(),
        nestOptions,
      )
      await app.init()
      await app.close()
      assert.deepEqual(phases, ['stopped'])
    })
  }

  test('starts and stops in an application without a server', async () => {
    const phases: unknown[] = []
    const root = createModule([Prices], [recorder(phases)])
    const app = await NestFactory.createApplicationContext(root, nestOptions)
    const { mounted } = app.get(HoldfastService)
    assert.equal(await mounted?.isReady(), true)
    await app.close()
    assert.deepEqual(phases, ['stopped'])
  })

  test('`return503OnClosing` rejects no request until the system has drained', async () => {
    const prices = new SlowPrices()
    const useFactory = () => ({
      system: createShop(prices),
      environment,
      user: () => ({ id: 'ada' }),
    })
    const root = {
      module: class AppModule {},
      imports: [HoldfastModule.forRootAsync({ useFactory })],
    }
    const app = await NestFactory.create(root, { ...nestOptions, return503OnClosing: true })
    const origin = `http://127.0.0.1:${portOf(await app.listen(0, '127.0.0.1'))}`
    const inFlight = post(`${origin}/orders`, order('slow'))
    await prices.entered.promise

    const closed = app.close()
    const { status } = await fetch(`${origin}/missing`).finally(prices.released.resolve)
    await Promise.all([inFlight, closed])

    assert.equal(status, 404)
  })

  const scope = Scope.REQUEST
  for (const [kind, providers] of Object.entries<Provider[]>({
    'is request-scoped': [{ provide: Prices, useClass: Prices, scope }],
    'depends on a request-scoped one': [
      { provide: 'tenant', useFactory: () => 'acme', scope },
      { provide: Prices, inject: ['tenant'], useFactory: () => new Prices() },
    ],
  })) {
    test(`refuses a provider that ${kind}`, async () => {
      const app = await NestFactory.create(createModule(providers), nestOptions)
      await assert.rejects(app.init(), /injects Prices, which is request-scoped/)
      await app.close()
    })
  }
})

test('a route answers in Hono 5 or later', async (t) => {
  assert.ok(Number.parseInt(manifest.devDependencies.hono, 10) >= 5)
  const ping = query({ input: z.object({}), output: z.string(), http: { route: 'GET /ping' } })
  const claims = service(contract('claims', { ping }), sql(), {
    authorize: { ping: 'anyone' },
    handlers: { ping: () => 'pong' },
  })
  const variables = {
    DATABASE_URL: await freshPostgresUrl(),
    PORT: '0',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  const mounted = await mount(system('insurance', { services: [claims] }), {
    environment: variables,
  })
  t.after(() => mounted.drain())

  const response = await new Hono().use(honoMiddleware(mounted)).request('/ping')

  assert.equal(await response.json(), 'pong')
})
