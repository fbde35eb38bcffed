/**
 * Goal: a session goes inside the TLS of its port. Method: a proxy that ends the TLS, as one stands before
 * most services, and counts the connections: calls over HTTP would need one for each that is under way.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { createServer, getCACertificates, setDefaultCACertificates } from 'node:tls'
import type { OutgoingRequest, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { cert, key } from '../support/certificate.ts'
import { HOST } from '../support/raw-socket.ts'

const AT_ONCE = 20

const asked: OutgoingRequest = {
  method: 'GET',
  path: '/',
  headers: {},
  body: undefined,
  signal: new AbortController().signal,
  responseBytesMax: 1_000,
  transport: 'mux',
}

/** Answers when everybody has arrived. */
function together(): () => Promise<WireResponse> {
  let arrived = 0
  const all = Promise.withResolvers<void>()
  return async () => {
    arrived += 1
    if (arrived === AT_ONCE) all.resolve()
    await all.promise
    return { status: 200, headers: {}, body: new Uint8Array() }
  }
}

test('calls to an origin of https share one session, and none is sent to whom nobody trusts', async () => {
  const network = httpNetwork()
  const place = await network.listen({ host: HOST, port: 0 }, together())
  const { port } = new URL(place.origin)
  const connections: Socket[] = []
  const proxy = createServer({ cert, key }, (socket) => {
    connections.push(socket)
    const behind = connect(Number(port), HOST)
    socket.on('error', () => behind.destroy()).pipe(behind)
    behind.on('error', () => socket.destroy()).pipe(socket)
  })
  await new Promise<void>((resolve) => proxy.listen(0, HOST, resolve))
  const address = proxy.address()
  const origin = `https://localhost:${typeof address === 'object' ? address?.port : ''}`
  const trusted = getCACertificates()

  const untrusted = await network.send(origin, asked).catch((error: unknown) => error)
  setDefaultCACertificates([...trusted, cert])
  const calls = Array.from({ length: AT_ONCE }, async () => network.send(origin, asked))
  const answers = await Promise.all(calls)
  setDefaultCACertificates(trusted)
  await network.close()
  await place.close()
  proxy.close()

  assert.match(String(untrusted), /not sent.*self-signed/)
  assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200]))
  assert.equal(connections.length, 1)
})
