/**
 * No spelling of a request target reaches a mounted route without passing the framework's middleware
 * for that route's path.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import { after, before, test } from 'node:test'
import { serve } from '@hono/node-server'
import type { MiddlewareConsumer } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ExpressAdapter } from '@nestjs/platform-express'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import express from 'express'
import Fastify from 'fastify'
import { contract, mount, type MountedSystem, query, service, sql, system } from 'holdfast/services'
import { expressMiddleware } from 'holdfast/express'
import { fastifyPlugin } from 'holdfast/fastify'
import { honoMiddleware } from 'holdfast/hono'
import { HoldfastModule } from 'holdfast/nestjs'
import { Hono } from 'hono'
import { z } from 'zod'
import { portOf } from '../../../examples/mount/application.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { sendRaw } from '../../support/raw-socket.ts'

const input = z.object({ name: z.string().optional() })
const output = z.string()
const staff = contract('staff', {
  report: query({ input, output, http: { route: 'GET /admin/report' } }),
  file: query({ input, output, http: { route: 'GET /admin/files/:name' } }),
  team: query({ input, output, http: { route: 'GET /teams/:name/report' } }),
  page: query({ input, output, http: { route: 'GET /:name/page' } }),
})
const database = sql({ migrations: new URL('../../dev/testing/migrations/', import.meta.url) })
const staffService = service(staff, database, {
  authorize: { report: 'anyone', file: 'anyone', team: 'anyone', page: 'anyone' },
  handlers: {
    report: () => 'confidential',
    file: () => 'confidential',
    team: () => 'confidential',
    page: ({ input: { name } }) => (name === 'admin' ? 'confidential' : `page ${name}`),
  },
})
const staffSystem = system('staff', { services: [staffService], http: { basePath: '/api' } })

const GUARDED = [
  '/api/admin/report',
  '/api/admin/files/a',
  '/api/teams/a/report',
  '/api/admin/page',
]
const PREFIXES = ['*', '*/', '/', '//host', 'http://host', 'http://host/x/..', '/x/%2e%2e', '/.']
const INSERTS =
  '/ \\ /. /.. . ; ;x # ? %2f %5c %2e %00 %09 %0a %0d %20 %23 %25 %3f %e2%80%a8 \u00A0'

/** Lists other spellings of a path, with a change at each boundary of a segment. */
function respell(path: string): readonly string[] {
  const boundaries = [...path.matchAll(/\/|$/g)].map(({ index }) => index)
  return boundaries.flatMap((at) => {
    const [head, tail] = [path.slice(0, at), path.slice(at)]
    if (at === 0) return PREFIXES.map((prefix) => prefix + path)
    const letter = tail.charAt(1)
    const encoded = `%${Buffer.from(letter).toString('hex')}`
    return [
      ...INSERTS.split(' ').map((insert) => head + insert + tail),
      ...['\\', '%2f', '/./'].map((slash) => head + slash + tail.slice(1)),
      ...[encoded, letter.toUpperCase()].map((first) => `${head}/${first}${tail.slice(2)}`),
      ...['.', '..', '%2E%2e'].map((dots) => head.replace(/[^/]+$/, dots) + tail),
    ]
  })
}

async function assertGuarded(server: Pick<Server, 'address'>): Promise<void> {
  const origin = `http://127.0.0.1:${portOf(server)}`
  const get = async (target: string): Promise<string> => {
    const request = `GET ${target} HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n`
    return sendRaw(origin, Buffer.from(request, 'latin1'))
  }
  const leaked: string[] = []
  for (const target of new Set([...GUARDED, ...GUARDED.flatMap(respell)]))
    if ((await get(target)).includes('confidential')) leaked.push(target)

  assert.deepEqual(leaked, [])
  assert.match(await get('/api/admin/report'), /^HTTP\/1.1 403/)
  assert.match(await get('/api/a%2Fb%3B%20%C3%A9.c@d/page?x=;//'), /"page a\/b; é.c@d"/)
}

const deny = (_: unknown, response: ServerResponse): void => void response.writeHead(403).end()

let environment: Record<string, string>
let mounted: MountedSystem
before(async () => {
  environment = {
    PORT: '0',
    DATABASE_URL_STAFF: await freshPostgresUrl(),
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  mounted = await mount(staffSystem, { environment })
})
after(() => mounted.drain())

test('no spelling skips the middleware of Express', async () => {
  const app = express().use(['/api/admin', '/api/teams/:name/report'], deny).set('env', 'test')
  await using server = app.use(expressMiddleware(mounted)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await assertGuarded(server)
})

test('no spelling skips the hook of Fastify', async () => {
  await using app = Fastify()
  app.addHook('onRequest', async ({ url }, reply) => {
    if (/^\/api\/(admin\/|teams\/[^/]+\/report)/.test(url)) await reply.code(403).send()
  })
  await app.register(fastifyPlugin(mounted))
  await app.listen({ port: 0, host: '127.0.0.1' })
  await assertGuarded(app.server)
})

test('no spelling skips the middleware of Hono', async () => {
  const app = new Hono()
    .use('/api/admin/*', async (c) => c.body(null, 403))
    .use('/api/teams/:name/report', async (c) => c.body(null, 403))
    .use(honoMiddleware(mounted))
  await using server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' })
  await once(server, 'listening')
  await assertGuarded(server)
})

class AppModule {
  configure(consumer: MiddlewareConsumer): void {
    consumer.apply(deny).forRoutes('api/admin/*rest', 'api/teams/:name/report')
  }
}

const useFactory = () => ({ system: staffSystem, environment })

const ADAPTERS = {
  Express: () => new ExpressAdapter(),
  Fastify: () => new FastifyAdapter(),
  'Fastify with semicolons as delimiters': () =>
    new FastifyAdapter({ routerOptions: { useSemicolonDelimiter: true } } as object),
}

for (const [name, createAdapter] of Object.entries(ADAPTERS)) {
  test(`no spelling skips the middleware of NestJS on ${name}`, async (t) => {
    const root = { module: AppModule, imports: [HoldfastModule.forRootAsync({ useFactory })] }
    const options = { logger: false, abortOnError: false } as const
    const app = await NestFactory.create(root, createAdapter(), options)
    t.after(() => app.close())
    await app.listen(0, '127.0.0.1')
    await assertGuarded(app.getHttpServer())
  })
}
