/**
 * Tests calls to a service behind a TLS-terminating proxy, as most deployments have.
 */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { test } from 'node:test'
import { createServer, getCACertificates, setDefaultCACertificates } from 'node:tls'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { cert, key } from '../support/certificate.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'
import { HOST } from '../support/raw-socket.ts'

test('calls to an https origin are sent only to a trusted server', async () => {
  const network = httpNetwork()
  const listener = await network.listen({ host: HOST, port: 0 }, async () => ({
    status: 200,
    headers: {},
    body: new Uint8Array(),
  }))
  const { port } = new URL(listener.origin)
  const proxy = createServer({ cert, key }, (socket) => {
    const upstream = connect(Number(port), HOST)
    socket.on('error', () => upstream.destroy()).pipe(upstream)
    upstream.on('error', () => socket.destroy()).pipe(socket)
  })
  await new Promise<void>((resolve) => proxy.listen(0, HOST, resolve))
  const address = proxy.address()
  const origin = `https://localhost:${typeof address === 'object' ? address?.port : ''}`
  const trusted = getCACertificates()

  const untrusted = await network.send(origin, outgoingRequest()).catch((error: unknown) => error)
  setDefaultCACertificates([...trusted, cert])
  const { status } = await network.send(origin, outgoingRequest())
  setDefaultCACertificates(trusted)
  await network.close()
  await listener.close()
  proxy.close()

  assert.match(String(untrusted), /not sent.*self-signed/)
  assert.equal(status, 200)
})
