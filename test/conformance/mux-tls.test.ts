/**
 * Tests multiplexed connections over TLS. A TLS-terminating proxy, as most deployments have, counts
 * the connections. Plain HTTP would need one connection for each in-flight call.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { createServer, getCACertificates, setDefaultCACertificates } from 'node:tls'
import type { OutgoingRequest, WireResponse } from '../../packages/holdfast/src/base/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { cert, key } from '../support/certificate.ts'
import { HOST } from '../support/raw-socket.ts'

const CONCURRENT_CALLS = 20

const request: OutgoingRequest = {
  method: 'GET',
  path: '/',
  headers: {},
  body: undefined,
  signal: new AbortController().signal,
  responseBytesMax: 1_000,
  transport: 'mux',
}

/** Creates a handler that responds only after all requests have arrived. */
function createBarrierHandler(): () => Promise<WireResponse> {
  let arrived = 0
  const all = Promise.withResolvers<void>()
  return async () => {
    arrived += 1
    if (arrived === CONCURRENT_CALLS) all.resolve()
    await all.promise
    return { status: 200, headers: {}, body: new Uint8Array() }
  }
}

test('calls to an https origin share one mux connection, and none is sent to an untrusted server', async () => {
  const network = httpNetwork()
  const listener = await network.listen({ host: HOST, port: 0 }, createBarrierHandler())
  const { port } = new URL(listener.origin)
  const connections: Socket[] = []
  const proxy = createServer({ cert, key }, (socket) => {
    connections.push(socket)
    const upstream = connect(Number(port), HOST)
    socket.on('error', () => upstream.destroy()).pipe(upstream)
    upstream.on('error', () => socket.destroy()).pipe(socket)
  })
  await new Promise<void>((resolve) => proxy.listen(0, HOST, resolve))
  const address = proxy.address()
  const origin = `https://localhost:${typeof address === 'object' ? address?.port : ''}`
  const trusted = getCACertificates()

  const untrusted = await network.send(origin, request).catch((error: unknown) => error)
  setDefaultCACertificates([...trusted, cert])
  const calls = Array.from({ length: CONCURRENT_CALLS }, async () => network.send(origin, request))
  const responses = await Promise.all(calls)
  setDefaultCACertificates(trusted)
  await network.close()
  await listener.close()
  proxy.close()

  assert.match(String(untrusted), /not sent.*self-signed/)
  assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([200]))
  assert.equal(connections.length, 1)
})
