/**
 * Tests Slowloris attacks, in which clients send one byte per second to exhaust a service's
 * resources.
 *
 * Each slow client may hold one connection for a bounded time and nothing else. It must receive an
 * error that explains the problem, must not slow down other clients, and must not leak resources.
 * The tests use real sockets, with 20 clients that send a slow body and 20 that send slow headers.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { httpNetwork } from '../../packages/holdfast/src/adapters/index.ts'
import type { Listener } from '../../packages/holdfast/src/base/world/index.ts'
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
const HEAD_MS_MAX = 19_000

/**
 * A connection that sends `first` immediately and then one byte per second until the server closes
 * it.
 */
interface SlowClient {
  readonly received: Buffer[]
  readonly closed: Promise<void>
}

const createClients = (make: () => SlowClient): readonly SlowClient[] =>
  Array.from({ length: SLOW_CLIENTS }, make)
const textOf = ({ received }: SlowClient): string => Buffer.concat(received).toString('latin1')
const median = (latencies: readonly number[]): number =>
  latencies.toSorted((one, other) => one - other)[latencies.length >> 1] ?? Number.NaN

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
    const { promise, resolve } = Promise.withResolvers<void>()
    socket.write(first)
    const interval = setInterval(
      () => socket.writable && socket.write(nextChunk()),
      BYTE_INTERVAL_MS,
    )
    socket.on('data', (chunk: Buffer) => received.push(chunk)).on('error', () => undefined)
    socket.on('close', () => {
      clearInterval(interval)
      open.delete(socket)
      resolve()
    })
    return { received, closed: promise }
  }

  /**
   * Sends normal requests for `forMs`, asserts that all succeed, and returns their latencies in ms.
   */
  async function measureLatencies(forMs: number): Promise<number[]> {
    const latencies: number[] = []
    const endMs = performance.now() + forMs
    while (performance.now() < endMs) {
      const startMs = performance.now()
      const response = await network.send(listener.origin, {
        method: 'POST',
        path: '/payments/authorize',
        headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '2000' },
        body: Buffer.from('{"orderId":"o1","cents":500}'),
        signal: AbortSignal.timeout(2_000),
        responseBytesMax: 10_000,
      })
      assert.equal(response.status, 201, Buffer.from(response.body).toString())
      latencies.push(performance.now() - startMs)
      await sleep(20)
    }
    return latencies
  }

  function countExpired(): number {
    return shop.telemetry.filter(
      (event) => event.type === 'request.completed' && event.code === 'HF_DEADLINE_EXPIRED',
    ).length
  }

  test('slow clients get a timely error and do not affect other clients', async () => {
    const baselineMs = median(await measureLatencies(1_000))
    const head = `POST /payments/authorize HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\n`
    const startMs = performance.now()
    const body = `${head}holdfast-deadline-ms: ${DEADLINE_MS}\r\ncontent-length: 1000\r\n\r\n{"orderId":"`
    const bodies = createClients(() => connectSlowClient(body, () => 'a'))
    const heads = createClients(() => connectSlowClient(head, () => 'x'))

    const underAttackMs = median(await measureLatencies(2_000))
    await Promise.all(bodies.map(({ closed }) => closed))
    const bodiesMs = performance.now() - startMs
    await Promise.all(heads.map(({ closed }) => closed))
    const headsMs = performance.now() - startMs

    assert.ok(
      underAttackMs < 3 * baselineMs + 20,
      `${underAttackMs} ms with slow clients, ${baselineMs} ms without them`,
    )
    for (const each of bodies) assert.match(textOf(each), /^HTTP\/1\.1 504 .*DEADLINE_EXPIRED/s)
    for (const each of heads) assert.match(textOf(each), /^HTTP\/1\.1 408 .*REQUEST_MALFORMED/s)
    assert.ok(bodiesMs < DEADLINE_MS + 5_000, `slow bodies held a connection for ${bodiesMs} ms`)
    assert.ok(headsMs < HEAD_MS_MAX, `slow headers held a connection for ${headsMs} ms`)
    assert.equal(countExpired(), SLOW_CLIENTS)
    await eventually(() => shop.inFlight() === 0)
  })
})
