/**
 * Tests a long-running process whose upstream instances start and stop. The tests use one listener
 * under 300 origins, a mocked clock, and a client that reads slowly while the listener closes.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer, type Server } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { connect } from 'node:net'
import { test, type TestContext } from 'node:test'
import type { OutgoingRequest, WireResponse } from '../../src/core/base/world/network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { listen } from '../../src/core/http/node/server.ts'
import { settle } from '../support/manual-world.ts'
import { HOST } from '../support/raw-socket.ts'

const respondOk = async (): Promise<WireResponse> => ({
  status: 200,
  headers: {},
  body: new Uint8Array(),
})
/** Larger than the socket buffers of a connection. */
const LARGE_BODY = new Uint8Array(16_000_000)
const request: OutgoingRequest = {
  method: 'GET',
  path: '/',
  headers: {},
  body: undefined,
  signal: new AbortController().signal,
  responseBytesMax: 1_000,
}

test('a client can still connect after its upstream has been replaced 300 times', async () => {
  const network = httpNetwork()
  const statuses: number[] = []
  const listener = await network.listen({ host: HOST, port: 0 }, respondOk)
  const { port } = new URL(listener.origin)

  for (let n = 0; n < 300; n += 1) {
    // Leading zeros in the port produce distinct origins that all reach the same listener.
    const origin = `http://${HOST}:${'0'.repeat(n)}${port}`
    statuses.push((await network.send(origin, request)).status)
  }

  await network.close()
  await listener.close()
  assert.deepEqual(new Set(statuses), new Set([200]))
})

test('http: a connection is not reused after five minutes, because the instances behind a name can change', async ({
  mock,
}) => {
  // The connection pool library reads the wall clock.
  mock.timers.enable({ apis: ['Date'], now: 0 })
  const network = httpNetwork()
  let connections = 0
  const server = createHttpServer((_request, response) => response.end())
  server.on('connection', () => (connections += 1))
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const origin = `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`
  const counts: number[] = []

  for (const atMs of [1, 200_000, 302_000]) {
    mock.timers.setTime(atMs)
    await network.send(origin, request)
    // The connection returns to the pool one event-loop iteration after the response.
    await settle()
    counts.push(connections)
  }
  await network.close()
  server.close()

  assert.deepEqual(counts, [1, 1, 2])
})

test('a closing listener stays open until a slow client has read a large response, and no longer', async () => {
  const network = httpNetwork()
  const respondLarge = async (): Promise<WireResponse> => ({
    ...(await respondOk()),
    body: LARGE_BODY,
  })
  const listener = await network.listen({ host: HOST, port: 0 }, respondLarge)
  const reader = connect(Number(new URL(listener.origin).port), HOST)
  reader.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
  const [first] = await once(reader, 'data')
  reader.pause()

  const closed = listener.close()
  let length = first.length
  reader.on('data', (chunk: Buffer) => (length += chunk.length)).resume()
  await Promise.all([closed, once(reader, 'close')])

  assert.ok(length > LARGE_BODY.length)
  await network.close()
})

/** Opens a connection that sends `text`, and then closes the listener under mocked timers. */
async function closeWithConnection({ mock }: TestContext, server: Server, text: string) {
  const listener = await listen({ host: HOST, port: 0 }, respondOk, {
    createTlsServer: () => server,
  })
  const accepted = once(server, 'connection')
  const client = connect(Number(new URL(listener.origin).port), HOST)
  client.on('error', () => undefined).write(text)
  const [socket] = await accepted
  while (socket.bytesRead < text.length) await settle()
  mock.timers.enable({ apis: ['setTimeout'] })
  return { socket, closed: listener.close() }
}

test('a connection that was opened in advance delays closing the listener by at most 1000 ms', async (t) => {
  const { socket, closed } = await closeWithConnection(t, createHttpServer(), '')

  t.mock.timers.tick(1_000)

  assert.equal(socket.destroyed, true)
  await closed
})

const closeDelays: readonly (readonly [string, () => Server, string, number])[] = [
  ['has not begun its TLS handshake', createHttpsServer, '', 1_000],
  ['has sent half a request', createHttpServer, 'GET / HTTP/1.1\r\n', 65_000],
]
for (const [name, createServer, sentText, waitMs] of closeDelays)
  test(`a connection that ${name} delays closing the listener by ${waitMs} ms`, async (t) => {
    const { socket, closed } = await closeWithConnection(t, createServer(), sentText)

    t.mock.timers.tick(waitMs - 1)
    await settle()
    const wasClosed = socket.destroyed
    t.mock.timers.tick(1)
    await closed

    assert.equal(wasClosed, false)
  })
