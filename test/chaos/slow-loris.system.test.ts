/**
 * Tests Slowloris attacks, in which clients send one byte per second to exhaust a service's
 * resources.
 *
 * Each slow client may hold one connection for a bounded time and nothing else. It must receive an
 * error that explains the problem, must not block other clients, and must not leak resources.
 * The tests use real sockets, with 20 clients that send a slow body and 20 that send slow headers.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import type { Listener } from '../../src/core/base/world/network.ts'
import { eventually } from '../support/eventually.ts'
import { paymentsShop } from '../support/payments-shop.ts'
import { HOST } from '../support/raw-socket.ts'
import type { TestServer } from '../support/test-server.ts'
import { listActiveResources, assertNoLeaksSince } from './leak-detector.ts'

const SLOW_CLIENTS = 20
const BYTE_INTERVAL_MS = 1_000
const DEADLINE_MS = 2_500
/**
 * The header timeout is 10 s and is checked every 5 s. The server then waits 1 s for the client to
 * close the connection, and the client notices the close when it sends its next byte.
 */
const HEAD_BYTES_MAX = 19
const BODY_BYTES_MAX = 7

const HEAD = `POST /payments/authorize HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\n`

const startOfBody = (deadlineMs: number): string =>
  `${HEAD}holdfast-deadline-ms: ${deadlineMs}\r\ncontent-length: 1000\r\n\r\n{"orderId":"`

/**
 * A connection that sends `first` immediately and then one byte per second until the server closes
 * it.
 */
interface SlowClient {
  readonly received: Buffer[]
  /** Resolves to the number of single bytes that it has sent. Unlike the time, that does not grow in a suspended process. */
  readonly closed: Promise<number>
}

const createClients = (make: () => SlowClient): readonly SlowClient[] =>
  Array.from({ length: SLOW_CLIENTS }, make)
const textOf = ({ received }: SlowClient): string => Buffer.concat(received).toString('latin1')

suite('a service with 20 clients that send slow bodies and 20 that send slow headers', () => {
  const network = httpNetwork()
  let baseline: readonly string[]
  let shop: TestServer
  let listener: Listener
  const open = new Set<Socket>()
  before(async () => {
    shop = await paymentsShop()
    baseline = listActiveResources()
    listener = await network.listen({ host: HOST, port: 0 }, shop.handle)
  })
  after(async () => {
    for (const socket of open) socket.destroy()
    await listener.close()
    await network.close()
    // PGlite stays open and sets its own timer for each statement.
    await assertNoLeaksSince(baseline, { except: ['Timeout'] })
  })

  function connectSlowClient(first: string, nextChunk: () => string): SlowClient {
    // The client keeps its side open after the server closes the connection.
    const address = { port: Number(new URL(listener.origin).port), host: HOST, allowHalfOpen: true }
    const socket: Socket = connect(address)
    open.add(socket)
    const received: Buffer[] = []
    const { promise, resolve } = Promise.withResolvers<number>()
    socket.write(first)
    const interval = setInterval(
      () => socket.writable && socket.write(nextChunk()),
      BYTE_INTERVAL_MS,
    )
    socket.on('data', (chunk: Buffer) => received.push(chunk)).on('error', () => undefined)
    socket.on('close', () => {
      clearInterval(interval)
      open.delete(socket)
      resolve(socket.bytesWritten - first.length)
    })
    return { received, closed: promise }
  }

  function countExpired(): number {
    return shop.telemetry.filter(
      (event) => event.type === 'request.completed' && event.code === 'HF_DEADLINE_EXPIRED',
    ).length
  }

  test('other clients are served while the slow clients are connected', async () => {
    const bodies = createClients(() => connectSlowClient(startOfBody(60_000), () => 'a'))
    createClients(() => connectSlowClient(HEAD, () => 'x'))
    await eventually(() => shop.inFlight() === SLOW_CLIENTS)

    const response = await network.send(listener.origin, {
      method: 'POST',
      path: '/payments/authorize',
      headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '60000' },
      body: Buffer.from('{"orderId":"o1","cents":500}'),
      signal: new AbortController().signal,
      responseBytesMax: 10_000,
    })

    assert.equal(response.status, 201, Buffer.from(response.body).toString())
    assert.equal(bodies.map(textOf).join(''), '', 'the slow requests are still in flight')
    for (const socket of open) socket.destroy()
    await eventually(() => shop.inFlight() === 0)
  })

  test('slow clients get a timely error', async () => {
    const bodies = createClients(() => connectSlowClient(startOfBody(DEADLINE_MS), () => 'a'))
    const heads = createClients(() => connectSlowClient(HEAD, () => 'x'))

    for (const each of bodies) {
      assert.ok((await each.closed) <= BODY_BYTES_MAX, 'a slow body held its connection too long')
      assert.match(textOf(each), /^HTTP\/1\.1 504 .*DEADLINE_EXPIRED/s)
    }
    for (const each of heads) {
      assert.ok((await each.closed) <= HEAD_BYTES_MAX, 'slow headers held a connection too long')
      assert.match(textOf(each), /^HTTP\/1\.1 408 .*REQUEST_MALFORMED/s)
    }
    assert.equal(countExpired(), SLOW_CLIENTS)
    await eventually(() => shop.inFlight() === 0)
  })
})
