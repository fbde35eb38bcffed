/** Calls to external services use the process's proxy, and reveal no credentials. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect, createServer as createTcpServer } from 'node:net'
import { test, type TestContext } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { contract, edge, query } from 'holdfast/services'
import { type ClientOptions, createClient } from '../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { z } from 'zod'
import { cert, key } from '../../support/certificate.ts'

const api = contract('api', {
  way: query({ input: z.object({}), output: z.string(), http: { route: 'GET /way' } }),
})
const { way } = edge(api, { only: 'all', deadline: '30s' })

/** Starts a server that responds with `text`, and records the targets of its requests. */
async function listen(t: TestContext, text: string) {
  const targets: string[] = []
  const server: Server = createServer((request, response) => {
    targets.push(`${request.url} ${request.headers['proxy-authorization']}`)
    response.setHeader('content-type', 'application/json').end(JSON.stringify(text))
  })
  server.on('connect', (request, socket) => {
    targets.push(`CONNECT ${request.url}`)
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  return { targets, host: `127.0.0.1:${Object(server.address()).port}` }
}

async function callWith(
  variables: Record<string, string>,
  url: string,
  options: Partial<ClientOptions> = {},
) {
  const original = process.env
  const others = Object.entries(original).filter(([name]) => !/_proxy$/i.test(name))
  process.env = { ...Object.fromEntries(others), ...variables }
  const network = httpNetwork()
  try {
    const call = createClient({
      world: nodeWorld(network),
      resolve: () => url,
      external: ['api'],
      ...options,
    })
    const outcome = await call.outcome(way, {})
    if (outcome.kind === 'ok') return outcome.value
    return 'error' in outcome ? `${outcome.kind}: ${outcome.error.message}` : outcome.kind
  } finally {
    process.env = original
    await network.close()
  }
}

test('an external call uses HTTP_PROXY, unless NO_PROXY lists the host', async (t) => {
  const [service, proxy] = [await listen(t, 'direct'), await listen(t, 'proxied')]
  const HTTP_PROXY = `http://user:secret@${proxy.host}`
  const url = `http://${service.host}`

  assert.equal(await callWith({ HTTP_PROXY }, url), 'proxied')
  assert.deepEqual(proxy.targets, [`${url}/way Basic ${btoa('user:secret')}`])
  assert.equal(await callWith({ HTTP_PROXY, NO_PROXY: '127.0.0.1' }, url), 'direct')
  assert.equal(await callWith({}, url), 'direct')
})

test('a call between services does not use the proxy', async (t) => {
  const [service, proxy] = [await listen(t, 'direct'), await listen(t, 'proxied')]

  await callWith({ HTTP_PROXY: `http://${proxy.host}` }, `http://${service.host}`, { external: [] })

  assert.deepEqual([service.targets.length > 0, proxy.targets], [true, []])
})

test('HTTPS is tunneled, and a refused tunnel means that nothing was sent', async (t) => {
  const [service, proxy] = [await listen(t, 'direct'), await listen(t, 'proxied')]

  const result = await callWith({ https_proxy: `http://${proxy.host}` }, `https://${service.host}`)

  assert.match(result, /^failed: .*was not sent.*403/s)
  assert.equal(proxy.targets[0], `CONNECT ${service.host}`)
})

test('a SOCKS proxy is greeted in its own protocol', async (t) => {
  const { host } = await listen(t, 'direct')
  const versions: unknown[] = []
  const proxy = createTcpServer((socket) =>
    socket.once('data', ([version]) => {
      versions.push(version)
      // The proxy accepts none of the client's ways to authenticate.
      socket.end(Uint8Array.of(5, 255))
    }),
  )
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => proxy.close())
  const HTTPS_PROXY = `socks5://127.0.0.1:${Object(proxy.address()).port}`

  assert.match(await callWith({ HTTPS_PROXY }, `https://${host}`), /^failed: .*was not sent/s)
  assert.equal(versions[0], 5)
})

test('a tunnel hides the credentials from the proxy, and verifies the certificate', async (t) => {
  const service = createHttpsServer({ cert, key }, ({ headers }, response) => {
    const seen = `${headers.authorization} ${headers['proxy-authorization']}`
    response.setHeader('content-type', 'application/json').end(JSON.stringify(seen))
  })
  await once(service.listen(0, '127.0.0.1'), 'listening')
  const { port } = Object(service.address())
  let captured = ''
  const proxy = createServer().on('connect', (request, client) => {
    captured += request.rawHeaders.join(' ')
    const upstream = connect(port, '127.0.0.1').on('error', () => client.destroy())
    client.on('error', () => upstream.destroy()).write('HTTP/1.1 200 OK\r\n\r\n')
    client.on('data', (chunk: Buffer) => (captured += chunk.toString('latin1')))
    client.pipe(upstream).pipe(client)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const trusted = getCACertificates()
  t.after(() => {
    setDefaultCACertificates(trusted)
    service.close()
    proxy.close()
  })
  const HTTPS_PROXY = `http://user:secret@127.0.0.1:${Object(proxy.address()).port}`
  const credentials = { api: { authorization: 'Bearer hunter2' } }
  // The address is that of another server, so only the proxy can reach the service.
  const url = `https://${(await listen(t, 'direct')).host.replace('127.0.0.1', 'localhost')}`
  const call = async () => callWith({ HTTPS_PROXY }, url, { credentials })

  assert.match(await call(), /^failed: .*self.signed/s)
  setDefaultCACertificates([cert])
  assert.equal(await call(), 'Bearer hunter2 undefined')
  assert.ok(captured.includes(`Basic ${btoa('user:secret')}`))
  assert.doesNotMatch(captured, /hunter2/)
})

test('a password in an address is rejected, and is not shown', async (t) => {
  const { host } = await listen(t, 'direct')

  const result = await callWith({}, `https://user:hunter2@${host}/v2`)

  assert.match(result, /^failed: .*user name or password/s)
  assert.doesNotMatch(result, /hunter2/)
})

test('an invalid proxy variable is named, without its value', async (t) => {
  const { host } = await listen(t, 'direct')

  const result = await callWith({ HTTPS_PROXY: 'user:secret@proxy' }, `https://${host}`)

  assert.match(result, /HTTPS_PROXY is not a valid URL/)
  assert.doesNotMatch(result, /secret/)
})
