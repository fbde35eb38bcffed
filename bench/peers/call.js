/**
 * The peers of the `call` benchmark, each set up as its documentation describes.
 *
 * The peers are JavaScript so that the project can be type-checked without installing them.
 */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { rpcClients, rpcServers } from './rpc.js'
import { instrument } from './telemetry.js'
import { inTransaction } from './transaction.js'

const KEEP_ALIVE_MS = 60_000
const CONNECTIONS_MAX = 256

const echo = (input) => ({
  ok: true,
  id: input.id,
  n: input.n + 1,
  count: input.items.length,
})

const text = { type: 'string' }
const requestSchema = {
  type: 'object',
  required: ['id', 'n', 'items', 'note'],
  properties: {
    id: text,
    n: { type: 'integer' },
    items: { type: 'array', items: text },
    note: text,
  },
}
const responseSchema = {
  type: 'object',
  properties: {
    ok: { type: 'boolean' },
    id: text,
    n: { type: 'integer' },
    count: { type: 'integer' },
  },
}

function handleEcho(request, response) {
  const chunks = []
  request.on('data', (chunk) => chunks.push(chunk))
  request.on('end', () => {
    const body = JSON.stringify(echo(JSON.parse(Buffer.concat(chunks).toString())))
    const headers = {
      'content-type': 'application/json',
      'content-length': Buffer.byteLength(body),
    }
    response.writeHead(200, headers).end(body)
  })
}

async function listen(server) {
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  return server.address().port
}

function readTls(certs, name) {
  const pem = readFileSync(`${certs}/${name}.pem`)
  return { cert: pem, key: pem, ca: readFileSync(`${certs}/ca.crt`) }
}

/** Each function starts a server and returns its port. */
export const servers = {
  'node:http + undici': () => listen(createServer({ keepAliveTimeout: KEEP_ALIVE_MS }, handleEcho)),

  async 'node:https + undici, mutual TLS'(_port, _database, certs) {
    const https = await import('node:https')
    const options = {
      keepAliveTimeout: KEEP_ALIVE_MS,
      requestCert: true,
      ...readTls(certs, 'echo'),
    }
    return listen(https.createServer(options, handleEcho))
  },

  async 'fastify + undici'() {
    const { fastify } = await import('fastify')
    const app = fastify({ keepAliveTimeout: KEEP_ALIVE_MS })
    const schema = { body: requestSchema, response: { 200: responseSchema } }
    app.post('/call', { schema }, async (request) => echo(request.body))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return app.server.address().port
  },

  async 'fastify + undici, telemetry'(_port, _database, collector) {
    const { fastify } = instrument(collector)('fastify')
    // Both subjects write one line per request, from the handler.
    const app = fastify({
      keepAliveTimeout: KEEP_ALIVE_MS,
      logger: true,
      disableRequestLogging: true,
    })
    const schema = { body: requestSchema, response: { 200: responseSchema } }
    app.post('/call', { schema }, async (request) => {
      request.log.info({ id: request.body.id }, 'echo')
      return echo(request.body)
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    return app.server.address().port
  },

  async 'hono + undici'() {
    const { Hono } = await import('hono')
    const { serve } = await import('@hono/node-server')
    const app = new Hono()
    app.post('/call', async (context) => context.json(echo(await context.req.json())))
    const serverOptions = { keepAliveTimeout: KEEP_ALIVE_MS }
    const { port } = await new Promise((resolve) =>
      serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', serverOptions }, resolve),
    )
    return port
  },

  'fastify + pg, transfer': startTransferServer,

  ...rpcServers(echo),

  'moleculer (TCP)': (port) => moleculerServer(port),
  'moleculer (TCP, policies)': (port) => moleculerServer(port, policies),
}

/** Moleculer's equivalents of the policies on a Holdfast edge. */
const policies = {
  requestTimeout: 5_000,
  retryPolicy: { enabled: true, retries: 3 },
  circuitBreaker: { enabled: true },
  bulkhead: { enabled: true, concurrency: 1_000, maxQueueSize: 1_000 },
}

/** The transfer handler with hand-written idempotency: claim the key, do the work, store the response. */
async function startTransferServer(port, { url, schema, transfer }) {
  const { fastify } = await import('fastify')
  const { Pool } = await import('pg')
  const pool = new Pool({ connectionString: url, max: 16 })
  await pool.query(`${schema} create table idempotency (key text primary key, response jsonb)`)
  const claim = 'insert into idempotency values ($1) on conflict do nothing'
  const store = 'update idempotency set response = $2 where key = $1'
  const load = 'select response from idempotency where key = $1'
  const integer = { type: 'integer' }
  const properties = { id: text, source: integer, target: integer, cents: integer }
  const body = { type: 'object', required: Object.keys(properties), properties }
  const app = fastify({ keepAliveTimeout: KEEP_ALIVE_MS })
  app.post('/call', { schema: { body } }, ({ body: input }) =>
    inTransaction(pool, async (client) => {
      const query = (statement, values) =>
        client.query({ name: statement.slice(0, 63), text: statement, values })
      const { rowCount } = await query(claim, [input.id])
      if (rowCount === 0) return (await query(load, [input.id])).rows[0].response
      const response = await transfer(query, input)
      await query(store, [input.id, response])
      return response
    }),
  )
  await app.listen({ port, host: '127.0.0.1' })
  return port
}

async function moleculerServer(port, settings) {
  const broker = await moleculer('server', { port, urls: [] }, settings)
  broker.createService({
    name: 'echo',
    actions: {
      call: {
        params: { id: 'string', n: 'number', items: 'array', note: 'string' },
        handler: (context) => echo(context.params),
      },
    },
  })
  await broker.start()
  return port
}

/** Each function connects to a port and returns a function that makes one call. */
export const clients = {
  'node:http + undici': (port, input) => undiciClient(port, () => input),
  'node:https + undici, mutual TLS': (port, input, certs) =>
    undiciClient(port, () => input, readTls(certs, 'bench')),
  'fastify + undici': (port, input) => undiciClient(port, () => input),
  'fastify + undici, telemetry': (port, input, collector) => {
    instrument(collector)
    return undiciClient(port, () => input)
  },
  'hono + undici': (port, input) => undiciClient(port, () => input),
  'fastify + pg, transfer': undiciClient,

  ...rpcClients,

  'moleculer (TCP)': (port, input) => moleculerClient(port, input),
  'moleculer (TCP, policies)': (port, input) => moleculerClient(port, input, policies),
}

async function moleculerClient(port, input, settings) {
  const urls = [`127.0.0.1:${port}/server`]
  const broker = await moleculer('client', { port: null, urls }, settings)
  await broker.start()
  await broker.waitForServices('echo', 20_000, 50)
  return () => broker.call('echo.call', input)
}

async function undiciClient(port, nextInput, tls) {
  const { Pool } = await import('undici')
  const pool = new Pool(`${tls ? 'https' : 'http'}://127.0.0.1:${port}`, {
    connections: CONNECTIONS_MAX,
    connect: tls,
  })
  const headers = { 'content-type': 'application/json' }
  return async () => {
    const body = JSON.stringify(nextInput())
    const response = await pool.request({ method: 'POST', path: '/call', headers, body })
    if (response.statusCode !== 200) throw new Error(await response.body.text())
    return response.body.json()
  }
}

async function moleculer(nodeID, { port, urls }, settings = {}) {
  const { default: library } = await import('moleculer')
  // Nodes discover each other by gossip, which takes seconds with the default period.
  const options = { udpDiscovery: false, gossipPeriod: 0.5, port, urls }
  return new library.ServiceBroker({
    nodeID,
    namespace: 'bench',
    logger: false,
    transporter: { type: 'TCP', options },
    ...settings,
  })
}
