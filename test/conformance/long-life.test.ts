/**
 * Goal: a process that runs for months calls instances that come and go. Method: one place under three
 * hundred names, a clock that the test puts forward, and a caller who reads slowly while a place closes.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect } from 'node:net'
import { test } from 'node:test'
import type { OutgoingRequest, WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { settle } from '../support/manual-world.ts'
import { HOST } from '../support/raw-socket.ts'

const served = async (): Promise<WireResponse> => ({
  status: 200,
  headers: {},
  body: new Uint8Array(),
})
/** More than the buffers of a connection hold. */
const LONG = new Uint8Array(16_000_000)
const asked: OutgoingRequest = {
  method: 'GET',
  path: '/',
  headers: {},
  body: undefined,
  signal: new AbortController().signal,
  responseBytesMax: 1_000,
}

for (const transport of ['http', 'mux'] as const) {
  test(`${transport}: who outlives three hundred instances of his callee reaches the next`, async () => {
    const own = httpNetwork()
    const statuses: number[] = []
    const place = await own.listen({ host: HOST, port: 0 }, served)
    const { port } = new URL(place.origin)

    for (let n = 0; n < 300; n += 1) {
      // Zeros before the port lead to the same place, but each of these is an origin of its own.
      const origin = `http://${HOST}:${'0'.repeat(n)}${port}`
      // oxlint-disable-next-line no-await-in-loop -- one deploy after the other.
      statuses.push((await own.send(origin, { ...asked, transport })).status)
    }

    await own.close()
    await place.close()
    assert.deepEqual(new Set(statuses), new Set([200]))
  })
}

test('http: a connection that is five minutes old takes no new request: behind a name, instances change', async ({
  mock,
}) => {
  // The library that keeps the connections reads the wall clock.
  mock.timers.enable({ apis: ['Date'], now: 0 })
  const own = httpNetwork()
  let connections = 0
  const server = createHttpServer((_asked, response) => response.end())
  server.on('connection', () => (connections += 1))
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const origin = `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`
  const counts: number[] = []

  for (const atMs of [1, 200_000, 302_000]) {
    mock.timers.setTime(atMs)
    // oxlint-disable-next-line no-await-in-loop -- one after the other.
    await own.send(origin, asked)
    // The connection is free again in the turn after the answer.
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await settle()
    counts.push(connections)
  }
  await own.close()
  server.close()

  assert.deepEqual(counts, [1, 1, 2])
})

test('who still reads a long answer when a place closes keeps it open until he has read it, and no longer', async () => {
  const own = httpNetwork()
  const long = async (): Promise<WireResponse> => ({ ...(await served()), body: LONG })
  const place = await own.listen({ host: HOST, port: 0 }, long)
  const reader = connect(Number(new URL(place.origin).port), HOST)
  reader.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
  const [first] = await once(reader, 'data')
  reader.pause()

  const closed = place.close()
  let length = first.length
  reader.on('data', (chunk: Buffer) => (length += chunk.length)).resume()
  await Promise.all([closed, once(reader, 'close')])

  assert.ok(length > LONG.length)
  await own.close()
})

const waits: readonly (readonly [string, string, number])[] = [
  ['was opened ahead of time and says nothing', '', 1_000],
  ['carries half a request', 'GET / HTTP/1.1\r\n', 65_000],
]
for (const [name, said, waitMs] of waits)
  test(`a connection that ${name} keeps a place that closes waiting for ${waitMs} ms`, async ({
    mock,
  }) => {
    const own = httpNetwork()
    const place = await own.listen({ host: HOST, port: 0 }, served)
    const ahead = connect(Number(new URL(place.origin).port), HOST)
    ahead.on('error', () => undefined).write(said)
    // Connections are accepted in their order.
    await own.send(place.origin, asked)
    await own.close()
    mock.timers.enable({ apis: ['setTimeout'] })
    let isClosed = false

    const closed = place.close().then(() => (isClosed = true))
    mock.timers.tick(waitMs - 1)
    await settle()
    const wasClosed = isClosed
    mock.timers.tick(1)
    await closed

    assert.equal(wasClosed, false)
  })
