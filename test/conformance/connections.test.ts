/**
 * Goal: whatever a callee does with its connections, no call is lost to it that need not be. Method: a raw
 * server on the other side, which answers by hand and counts.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { HOST, startRawServer } from '../support/raw-socket.ts'
import { muxRequest } from '../support/session-pair.ts'

const http = httpNetwork()
after(() => http.close())

const ask = (origin: string): Promise<WireResponse> =>
  http.send(origin, muxRequest({ transport: 'http' }))

/** A callee that answers each request with this text; gives how many connections it had. */
async function answering(
  text: string,
): Promise<AsyncDisposable & { readonly origin: string; connections(): number }> {
  let connections = 0
  const place = await startRawServer((socket) => {
    connections += 1
    socket.on('data', () => socket.write(text))
  })
  return { ...place, connections: () => connections }
}

test('calls that follow each other share their connections', async () => {
  await using place = await answering('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')

  for (let call = 0; call < 5; call += 1)
    // oxlint-disable-next-line no-await-in-loop -- one after the other is what is tested.
    assert.equal((await ask(place.origin)).status, 200)

  // One may still be tidied up when the next call begins.
  assert.ok(place.connections() <= 2, `${place.connections()} connections`)
})

for (const [name, text] of [
  ['ends its connection with', 'HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n'],
  ['says something behind', 'HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\nHTTP/1.1 500 No\r\n\r\n'],
] as const)
  test(`a callee that ${name} each answer is asked over a new one, also by those who wait`, async () => {
    await using place = await answering(text)

    const got = await Promise.all(Array.from({ length: 200 }, () => ask(place.origin)))

    assert.ok(got.every(({ status }) => status === 200))
    assert.ok(place.connections() >= 200, `${place.connections()} connections`)
  })

test('where nobody listens, those who wait behind all connections are told, too', async () => {
  const { origin, [Symbol.asyncDispose]: close } = await startRawServer(() => undefined)
  await close()

  const ended = await Promise.allSettled(Array.from({ length: 200 }, () => ask(origin)))

  for (const each of ended)
    assert.ok(each.status === 'rejected' && isHoldfastError(each.reason, 'HF_CALL_NOT_SENT'))
})

test('an origin of https is greeted with TLS; who cannot do it was sent nothing', async () => {
  const { promise: greeting, resolve } = Promise.withResolvers<Buffer>()
  await using place = await startRawServer((socket: Socket) =>
    socket.once('data', (chunk: Buffer) => {
      resolve(chunk)
      socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')
    }),
  )

  const asked = ask(place.origin.replace('http:', 'https:'))

  await assert.rejects(asked, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  const hello = await greeting
  assert.deepEqual([hello[0], hello.includes('http/1.1')], [0x16, true])
})

test('a connection that the system cannot accept is lost, and the process goes on', async () => {
  const { promise: found, resolve: find } = Promise.withResolvers<Server>()
  const seen = (message: unknown): void => find((message as { readonly server: Server }).server)
  subscribe('http.server.request.start', seen)
  const answer = { status: 200, headers: {}, body: Buffer.alloc(0) }
  const place = await http.listen({ host: HOST, port: 0 }, async () => answer)
  await ask(place.origin)
  const server = await found
  unsubscribe('http.server.request.start', seen)

  // As Node tells of an `accept` that failed for want of memory.
  for (let time = 0; time < 3; time += 1) server.emit('error', new Error('accept ENOBUFS'))

  assert.equal((await ask(place.origin)).status, 200)
  await place.close()
})
