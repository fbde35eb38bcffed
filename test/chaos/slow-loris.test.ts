/**
 * Slow loris: callers who send one byte a second, to hold what a service has few of.
 *
 * Goal: each of them costs a connection for a bounded time and nothing else; he is told what he did; an
 * honest caller beside them does not notice; and nothing is left of them. Method: real sockets, twenty
 * that drip the body of a request and twenty that drip its head, over HTTP and over sessions.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { httpNetwork } from '../../packages/holdfast/src/adapters/index.ts'
import type { Listener, Transport } from '../../packages/holdfast/src/world/index.ts'
import { paymentsShop } from '../support/payments-shop.ts'
import { HOST } from '../support/raw-socket.ts'
import type { TestServer } from '../support/test-server.ts'
import { parseFrames, encodeFrame, encodeMessage, settingsFrame } from '../support/mux-frames.ts'
import { held, nothingLeftSince } from './left-behind.ts'

const SLOW = 20
const DRIP_MS = 1_000
const DEADLINE_MS = 2_500
/**
 * The limit of a head is 10 s, and looked at every 5 s. Who then does not hang up is waited for 1 s, and sees
 * with his next byte that he is alone.
 */
const HEAD_MS_MAX = 19_000

/** A connection that sends `first` at once and then one byte a second, until the other end ends it. */
interface Loris {
  readonly received: Buffer[]
  readonly closed: Promise<void>
  readonly end: () => void
}

const many = (make: () => Loris): readonly Loris[] => Array.from({ length: SLOW }, make)
const textOf = ({ received }: Loris): string => Buffer.concat(received).toString('latin1')
const median = (tooks: readonly number[]): number =>
  tooks.toSorted((one, other) => one - other)[tooks.length >> 1] ?? Number.NaN

suite('a service among twenty slow bodies and twenty slow heads', () => {
  const network = httpNetwork()
  let then: readonly string[]
  let shop: TestServer
  let listener: Listener
  const open = new Set<Socket>()
  before(async () => {
    shop = await paymentsShop()
    then = held()
    listener = await network.listen({ host: HOST, port: 0 }, shop.handle)
  })
  after(async () => {
    for (const socket of open) socket.destroy()
    await listener.close()
    await network.close()
    // PGlite, which stays open, sets a timer of its own in each statement.
    await nothingLeftSince(then, { except: ['Timeout'] })
  })

  function drips(first: readonly (string | Buffer)[], drop: () => string | Buffer): Loris {
    // He does not hang up either when he is told to go.
    const address = { port: Number(new URL(listener.origin).port), host: HOST, allowHalfOpen: true }
    const socket: Socket = connect(address)
    open.add(socket)
    const received: Buffer[] = []
    const { promise, resolve } = Promise.withResolvers<void>()
    for (const each of first) socket.write(each)
    const dripping = setInterval(() => socket.writable && socket.write(drop()), DRIP_MS)
    socket.on('data', (chunk: Buffer) => received.push(chunk)).on('error', () => undefined)
    socket.on('close', () => {
      clearInterval(dripping)
      open.delete(socket)
      resolve()
    })
    return { received, closed: promise, end: () => socket.destroy() }
  }

  /** How long each of the calls of an honest caller took, all of which were answered. */
  async function honest(transport: Transport, forMs: number): Promise<number[]> {
    const tooks: number[] = []
    const endMs = performance.now() + forMs
    while (performance.now() < endMs) {
      const sinceMs = performance.now()
      // oxlint-disable-next-line no-await-in-loop -- one after the other: a caller like any.
      const answer = await network.send(listener.origin, {
        method: 'POST',
        path: '/payments/authorize',
        headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '2000' },
        body: Buffer.from('{"orderId":"o1","cents":500}'),
        transport,
        signal: AbortSignal.timeout(2_000),
        responseBytesMax: 10_000,
      })
      assert.equal(answer.status, 201, Buffer.from(answer.body).toString())
      tooks.push(performance.now() - sinceMs)
      // oxlint-disable-next-line no-await-in-loop -- as above.
      await sleep(20)
    }
    return tooks
  }

  async function nobodyInside(): Promise<void> {
    for (let turn = 0; turn < 100 && shop.inFlight() > 0; turn += 1) {
      // oxlint-disable-next-line no-await-in-loop -- it is looked at again and again.
      await sleep(20)
    }
    assert.equal(shop.inFlight(), 0)
  }

  function exhausted(): number {
    return shop.telemetry.filter(
      (fact) => fact.type === 'request.completed' && fact.code === 'HF_DEADLINE_EXPIRED',
    ).length
  }

  test('over HTTP each is told what he did in time, and an honest caller does not notice', async () => {
    const aloneMs = median(await honest('http', 1_000))
    const head = `POST /payments/authorize HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\n`
    const beganMs = performance.now()
    const body = `${head}holdfast-deadline-ms: ${DEADLINE_MS}\r\ncontent-length: 1000\r\n\r\n{"orderId":"`
    const bodies = many(() => drips([body], () => 'a'))
    const heads = many(() => drips([head], () => 'x'))

    const besideMs = median(await honest('http', 2_000))
    await Promise.all(bodies.map(({ closed }) => closed))
    const bodiesMs = performance.now() - beganMs
    await Promise.all(heads.map(({ closed }) => closed))
    const headsMs = performance.now() - beganMs

    assert.ok(besideMs < 3 * aloneMs + 20, `${besideMs} ms, and ${aloneMs} ms without them`)
    for (const each of bodies) assert.match(textOf(each), /^HTTP\/1\.1 504 .*DEADLINE_EXPIRED/s)
    for (const each of heads) assert.match(textOf(each), /^HTTP\/1\.1 408 .*REQUEST_MALFORMED/s)
    assert.ok(bodiesMs < DEADLINE_MS + 5_000, `the bodies held a connection for ${bodiesMs} ms`)
    assert.ok(headsMs < HEAD_MS_MAX, `the heads held a connection for ${headsMs} ms`)
    assert.equal(exhausted(), SLOW)
    await nobodyInside()
  })

  test('over a session each is told what he did in time, and an honest caller does not notice', async () => {
    const earlier = exhausted()
    const aloneMs = median(await honest('mux', 1_000))
    const upgrade =
      'GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: holdfast-mux/1\r\n\r\n'
    const head = encodeMessage(`POST\n/payments/authorize\nAapplication/json\nB${DEADLINE_MS}`)
    const bodies = many(() =>
      drips([upgrade, settingsFrame, encodeFrame(2, 1, head)], () => encodeFrame(4, 1, 'a')),
    )
    const rest = encodeFrame(2, 1, head)
    let sent = 0
    const heads = many(() => {
      return drips([upgrade, settingsFrame], () => rest.subarray(sent++ % 8, (sent % 8) + 1))
    })

    const besideMs = median(await honest('mux', 4_000))
    await nobodyInside()

    assert.ok(besideMs < 3 * aloneMs + 20, `${besideMs} ms, and ${aloneMs} ms without them`)
    for (const { received } of bodies) {
      const bytes = Buffer.concat(received)
      const frames = parseFrames(bytes.subarray(bytes.indexOf('\r\n\r\n') + 4))
      const answer = frames.find(({ type, stream }) => (type & 0x7f) === 3 && stream === 1)
      assert.match(answer?.payload.toString('latin1') ?? '', /504.*HF_DEADLINE_EXPIRED/s)
    }
    assert.equal(exhausted() - earlier, SLOW)
    for (const each of [...bodies, ...heads]) each.end()
    await Promise.all([...bodies, ...heads].map(({ closed }) => closed))
    await nobodyInside()
  })
})
