/**
 * The peers of the `call` benchmark, each set up as its documentation describes.
 *
 * The peers are JavaScript so that the project can be type-checked without installing them.
 */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { rpcClients, rpcServers } from './rpc.js'
import { instrument } from './telemetry.js'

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

  async 'node:https + undici, mutual TLS'(_port, certs) {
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

  async 'fastify + undici, telemetry'(_port, collector) {
    const { fastify, LogController } = instrument(collector)('fastify')
    // Both subjects write one line per request, from the handler.
    const app = fastify({
      keepAliveTimeout: KEEP_ALIVE_MS,
      logger: true,
      logController: new LogController({ disableRequestLogging: true }),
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
  'node:http + undici': (port, input) => undiciClient(port, input),
  'node:https + undici, mutual TLS': (port, input, certs) =>
    undiciClient(port, input, readTls(certs, 'bench')),
  'fastify + undici': (port, input) => undiciClient(port, input),
  'fastify + undici, telemetry': (port, input, collector) => {
    instrument(collector)
    return undiciClient(port, input)
  },
  'hono + undici': (port, input) => undiciClient(port, input),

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

async function undiciClient(port, input, tls) {
  const { Pool } = await import('undici')
  const pool = new Pool(`${tls ? 'https' : 'http'}://127.0.0.1:${port}`, {
    connections: CONNECTIONS_MAX,
    connect: tls,
  })
  const headers = { 'content-type': 'application/json' }
  return async () => {
    const body = JSON.stringify(input)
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
