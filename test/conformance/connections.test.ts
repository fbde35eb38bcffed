/**
 * Tests that the HTTP client does not lose calls unnecessarily, regardless of how the server treats
 * its connections. The server is a raw socket server that writes fixed responses and counts
 * connections.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { WireResponse } from '../../src/core/base/world/network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { HOST, startRawServer } from '../support/raw-socket.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'

const http = httpNetwork()
after(() => http.close())

const send = (origin: string): Promise<WireResponse> => http.send(origin, outgoingRequest())

/** Starts a server that responds to every request with `text` and counts its connections. */
async function startServer(
  text: string,
): Promise<AsyncDisposable & { readonly origin: string; connections(): number }> {
  let connections = 0
  const listener = await startRawServer((socket) => {
    connections += 1
    socket.on('data', () => socket.write(text))
  })
  return { ...listener, connections: () => connections }
}

test('sequential calls reuse their connections', async () => {
  await using listener = await startServer('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')

  for (let call = 0; call < 5; call += 1) assert.equal((await send(listener.origin)).status, 200)

  // A connection may not be back in the pool yet when the next call starts.
  assert.ok(listener.connections() <= 2, `${listener.connections()} connections`)
})

for (const [name, text] of [
  [
    'closes the connection after',
    'HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n',
  ],
  ['sends extra data after', 'HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\nHTTP/1.1 500 No\r\n\r\n'],
] as const)
  test(`when the server ${name} each response, every call uses a new connection, including queued calls`, async () => {
    await using listener = await startServer(text)

    const responses = await Promise.all(Array.from({ length: 200 }, () => send(listener.origin)))

    assert.ok(responses.every(({ status }) => status === 200))
    assert.ok(listener.connections() >= 200, `${listener.connections()} connections`)
  })

test('when the connection is refused, calls that are queued for a connection also fail', async () => {
  const { origin, [Symbol.asyncDispose]: close } = await startRawServer(() => undefined)
  await close()

  const results = await Promise.allSettled(Array.from({ length: 200 }, () => send(origin)))

  for (const each of results)
    assert.ok(each.status === 'rejected' && isHoldfastError(each.reason, 'HF_CALL_NOT_SENT'))
})

test('an https origin gets a TLS handshake, and a failed handshake means that the call was not sent', async () => {
  const { promise: firstChunk, resolve } = Promise.withResolvers<Buffer>()
  await using listener = await startRawServer((socket: Socket) =>
    socket.once('data', (chunk: Buffer) => {
      resolve(chunk)
      socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')
    }),
  )

  const pendingCall = send(listener.origin.replace('http:', 'https:'))

  await assert.rejects(pendingCall, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  const hello = await firstChunk
  assert.deepEqual([hello[0], hello.includes('http/1.1')], [0x16, true])
})

test('a failure to accept a connection does not crash the process', async () => {
  const { promise: found, resolve: find } = Promise.withResolvers<Server>()
  const onRequestStart = (message: unknown): void =>
    find((message as { readonly server: Server }).server)
  subscribe('http.server.request.start', onRequestStart)
  const response = { status: 200, headers: {}, body: Buffer.alloc(0) }
  const listener = await http.listen({ host: HOST, port: 0 }, async () => response)
  await send(listener.origin)
  const server = await found
  unsubscribe('http.server.request.start', onRequestStart)

  // This is how Node.js reports an `accept` that failed because it ran out of memory.
  for (let time = 0; time < 3; time += 1) server.emit('error', new Error('accept ENOBUFS'))

  assert.equal((await send(listener.origin)).status, 200)
  await listener.close()
})
