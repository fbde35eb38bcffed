/**
 * Tests a real service and a real client against hostile peers, over real sockets. A peer that
 * sends too many headers, never responds or never stops responding must cost bounded time and
 * memory, produce a specific error, and leak no resources.
 */
import assert from 'node:assert/strict'
import { connect, type Socket } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { contract, query } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { unchecked } from '../../src/core/model/unchecked.ts'
import type { Listener } from '../../src/core/base/world/network.ts'
import { eventually } from '../support/eventually.ts'
import { paymentsShop } from '../support/payments-shop.ts'
import { HOST, startRawServer } from '../support/raw-socket.ts'
import type { TestServer } from '../support/test-server.ts'

const DEADLINE_MS = 400
/** How long after its deadline a call may end. */
const SLACK_MS = 1_500

const head = (...headers: readonly string[]): string =>
  [
    'POST /payments/authorize HTTP/1.1',
    'host: a',
    'content-type: application/json',
    ...headers,
    '',
    '',
  ].join('\r\n')

/** Writes `piece` repeatedly, as fast as the peer reads it, until the connection closes. */
function writeForever(socket: Socket, piece: string): void {
  const writeMore = (): void => {
    while (!socket.destroyed && socket.write(piece));
  }
  socket.on('drain', writeMore).once('close', () => socket.off('drain', writeMore))
  writeMore()
}

// The timeout makes the test fail instead of hanging if the read never settles.
test(
  'a body that never ends is abandoned soon after the response, and the pending read fails',
  { timeout: 180_000 },
  async () => {
    const network = httpNetwork()
    const readResult = Promise.withResolvers<unknown>()
    const listener = await network.listen({ host: HOST, port: 0 }, async (request) => {
      void Promise.resolve(request.readBody(1_000)).then(readResult.resolve, readResult.resolve)
      return { status: 504, headers: {}, body: new Uint8Array() }
    })
    const socket = connect(Number(new URL(listener.origin).port), HOST)

    socket.resume().write(`${head('content-length: 1000')}{"a`)

    // Otherwise the request would never release its resources, such as its in-flight slot.
    assert.ok(isHoldfastError(await readResult.promise, 'HF_REQUEST_MALFORMED'))
    socket.destroy()
    await listener.close()
    await network.close()
  },
)

test('reading the body of a pipelined request fails when the connection closes', async () => {
  const network = httpNetwork()
  const readResult = Promise.withResolvers<unknown>()
  const first = Promise.withResolvers<void>()
  let requests = 0
  const listener = await network.listen({ host: HOST, port: 0 }, async (request) => {
    requests += 1
    if (request.headers['content-length'] === '2') await first.promise
    else await Promise.resolve(request.readBody(1_000)).then(readResult.resolve, readResult.resolve)
    return { status: 200, headers: {}, body: new Uint8Array() }
  })
  const socket = connect(Number(new URL(listener.origin).port), HOST)

  // The second pipelined request does not have a socket for its response yet.
  socket.resume().write(`${head('content-length: 2')}{}${head('content-length: 1000')}{"a`)
  await eventually(() => requests === 2)
  socket.destroy()

  assert.ok(isHoldfastError(await readResult.promise, 'HF_REQUEST_MALFORMED'))
  first.resolve()
  await listener.close()
  await network.close()
})

suite('a service with hostile callers', () => {
  const network = httpNetwork()
  let shop: TestServer
  let listener: Listener

  before(async () => {
    shop = await paymentsShop()
    listener = await network.listen({ host: HOST, port: 0 }, shop.handle)
  })
  after(async () => {
    await listener.close()
    await network.close()
  })

  /** Returns the text that a connection received before it closed. */
  async function sendRaw(write: (socket: Socket) => void): Promise<string> {
    const socket = connect(Number(new URL(listener.origin).port), HOST)
    const { promise, resolve } = Promise.withResolvers<void>()
    let text = ''
    socket.setEncoding('utf8').on('data', (chunk: string) => (text += chunk))
    socket.on('error', () => undefined).on('close', () => resolve())
    socket.on('connect', () => write(socket))
    await promise
    return text
  }

  test('too many or oversized headers are rejected, including Holdfast headers', async () => {
    const many = Array.from({ length: 1_500 }, (_, index) => `x-${index}: 1`)
    const huge = Array.from(
      { length: 4 },
      (_, index) => `holdfast-x-${index}: ${'a'.repeat(8_000)}`,
    )
    for (const headers of [many, huge]) {
      const text = await sendRaw((socket) =>
        socket.write(head(...headers, 'content-length: 2') + '{}'),
      )
      assert.match(text, /^HTTP\/1\.1 (431|400) /, text.slice(0, 80))
      assert.match(text, /application\/problem\+json/)
      assert.match(text, /Send fewer or shorter headers/)
    }
    assert.equal(shop.inFlight(), 0)
  })

  test('a duplicated header is rejected instead of using one of its values', async () => {
    for (const name of ['holdfast-deadline-ms', 'content-length']) {
      const text = await sendRaw((socket) =>
        socket.end(head(`${name}: 2`, `${name}: 100`, 'connection: close') + '{}'),
      )
      assert.match(text, /^HTTP\/1\.1 400 /, `${name}: ${text.slice(0, 80)}`)
    }
  })

  test('a client that disconnects in the middle of the body leaks no in-flight slot', async () => {
    await Promise.all(
      Array.from({ length: 20 }, async () =>
        sendRaw((socket) => {
          socket.write(head('content-length: 1000') + '{"text":"')
          setTimeout(() => socket.destroy(), 20)
        }),
      ),
    )
    await eventually(() => shop.inFlight() === 0)
  })
})

suite('a caller with hostile services', () => {
  const network = httpNetwork()
  after(async () => network.close())

  const shortDeadlineEdge = edge(
    contract('far', { ask: query({ input: unchecked<object>(), output: unchecked<unknown>() }) }),
    {
      deadline: `${DEADLINE_MS}ms`,
      ops: { ask: { retry: { maxAttempts: 1 } } },
    },
  )
  const responseHead = 'HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n'

  /**
   * Makes a call, waits until the caller has closed its connections, and returns the outcome and
   * whether the call ended late. Lateness is measured against timers instead of the clock, because
   * a loaded machine delays them as much as it delays the deadline.
   */
  async function callServer(
    serve: (socket: Socket) => void,
  ): Promise<{ code: string; kind: string; isLate: boolean }> {
    const open = new Set<Socket>()
    await using server = await startRawServer((socket) => {
      open.add(socket)
      socket.once('close', () => open.delete(socket))
      serve(socket)
    })
    const call = createClient({ world: nodeWorld(network), resolve: () => server.origin })
    let isLate = false
    let timer = setTimeout(() => {
      timer = setTimeout(() => (isLate = true), SLACK_MS)
    }, DEADLINE_MS)
    const outcome = await call.outcome(shortDeadlineEdge.ask, {})
    clearTimeout(timer)
    await eventually(() => open.size === 0, 'the caller closes the connection')
    const code = 'error' in outcome ? outcome.error.code : outcome.kind
    return { code, kind: outcome.kind, isLate }
  }

  test('repeated response headers are combined into one list', async () => {
    await using server = await startRawServer((socket) =>
      socket.once('data', () =>
        socket.end(`${responseHead}vary: a\r\nvary: b\r\ncontent-length: 0\r\n\r\n`),
      ),
    )
    const { headers } = await network.send(server.origin, {
      method: 'GET',
      path: '/',
      headers: {},
      body: undefined,
      signal: new AbortController().signal,
      responseBytesMax: 1_000,
    })

    assert.deepEqual(headers, {
      'content-type': 'application/json',
      vary: 'a, b',
      'content-length': '0',
    })
  })

  const cases: readonly (readonly [string, RegExp, (socket: Socket) => void])[] = [
    ['never responds and ignores the abort', /TIMEOUT/, (socket) => socket.resume()],
    [
      'sends one byte of its response every 50 ms',
      /TIMEOUT/,
      (socket) => {
        socket.write(`${responseHead}content-length: 1000\r\n\r\n`)
        const trickle = setInterval(() => socket.write(' '), 50)
        socket.on('close', () => clearInterval(trickle))
      },
    ],
    [
      'sends an endless response',
      /CONNECTION_LOST|TIMEOUT/,
      (socket) => {
        socket.write(`${responseHead}transfer-encoding: chunked\r\n\r\n`)
        writeForever(socket, `4000\r\n${' '.repeat(0x4000)}\r\n`)
      },
    ],
    [
      'declares a one-gigabyte response',
      /CONNECTION_LOST|TIMEOUT/,
      (socket) => socket.write(`${responseHead}content-length: 1000000000\r\n\r\n{`),
    ],
    [
      'sends endless headers',
      /CONNECTION_LOST|TIMEOUT/,
      (socket) => {
        socket.write(responseHead)
        writeForever(socket, `x-more: ${'a'.repeat(1_000)}\r\n`)
      },
    ],
    [
      'sends only 102 Processing responses',
      /CONNECTION_LOST|TIMEOUT/,
      (socket) => writeForever(socket, 'HTTP/1.1 102 Processing\r\n\r\n'),
    ],
  ]
  for (const [name, code, serve] of cases) {
    test(`a call to a service that ${name} ends by its deadline and leaks no connection`, async () => {
      const rssBefore = process.memoryUsage().rss
      let isReceived = false
      const callOnce = async () =>
        callServer((socket) =>
          socket.once('data', () => {
            isReceived = true
            serve(socket)
          }),
        )
      let result = await callOnce()
      // On a loaded machine, the deadline can pass before the request is sent.
      for (let repeat = 0; repeat < 10; repeat += 1) if (!isReceived) result = await callOnce()

      assert.match(result.code, code)
      assert.equal(result.kind, 'unknown')
      assert.equal(result.isLate, false, 'the call must end by its deadline')
      const grownMb = (process.memoryUsage().rss - rssBefore) / 2 ** 20
      assert.ok(grownMb < 200, `memory grew by ${Math.round(grownMb)} MB`)
    })
  }
})
