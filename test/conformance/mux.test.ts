/**
 * Tests multiplexed connections on real sockets: the upgrade, the fallback to HTTP, and shutdown.
 *
 * The behavior that all transports share is tested in `transport.test.ts`, which also runs over
 * mux. No test waits for time to pass.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/base/errors/index.ts'
import type {
  Listener,
  OutgoingRequest,
  WireHandler,
  WireResponse,
} from '../../packages/holdfast/src/base/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { nodeListener } from '../../packages/holdfast/src/adapters/http/mount.ts'
import { Channel } from '../../packages/holdfast/src/adapters/mux/channel.ts'
import { settle } from '../support/manual-world.ts'
import { sendRaw, HOST, startRawServer } from '../support/raw-socket.ts'
import {
  encodeFrame,
  parseFrames,
  encodeMessage,
  encodeUint32s,
  settingsFrame,
} from '../support/mux-frames.ts'
import { muxRequest } from '../support/mux-pair.ts'

const network = httpNetwork()
after(() => network.close())

const UPGRADE_RESPONSE =
  'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: holdfast-mux/1\r\n\r\n'

const echo: WireHandler = async ({ readBody }) => buildResponse(await readBody(1_000_000))

function buildResponse(body: Uint8Array): WireResponse {
  return { status: 200, headers: { 'content-type': 'application/json' }, body }
}

function send(origin: string, overrides: Partial<OutgoingRequest> = {}): Promise<WireResponse> {
  return network.send(origin, muxRequest({ transport: 'mux', ...overrides }))
}

async function startListener(
  handler: WireHandler,
  isPublic = false,
): Promise<AsyncDisposable & Pick<Listener, 'origin' | 'close'>> {
  const listener = await network.listen({ host: HOST, port: 0, isPublic }, handler)
  return { ...listener, [Symbol.asyncDispose]: () => listener.close() }
}

/**
 * Starts a raw socket server that accepts the upgrade and then passes the socket to `onUpgrade`.
 */
function startUpgradingServer(
  onUpgrade: (socket: Socket) => void,
): Promise<AsyncDisposable & { readonly origin: string; readonly requests: string[] }> {
  const requests: string[] = []
  return startRawServer((socket) =>
    socket.once('data', (chunk) => {
      requests.push(chunk.toString('latin1').split(' ', 2).join(' '))
      socket.write(UPGRADE_RESPONSE)
      onUpgrade(socket)
    }),
  ).then((peer) => ({ ...peer, requests }))
}

test('ten thousand calls can be in flight at once, far more than HTTP allows', async () => {
  const { promise: allArrived, resolve: all } = Promise.withResolvers<void>()
  let count = 0
  await using peer = await startListener(async (request) => {
    count += 1
    if (count === 10_000) all()
    await allArrived
    return echo(request)
  })
  const bodies = Array.from({ length: 10_000 }, (_, n) => String(n))

  const responses = await Promise.all(
    bodies.map((body) => send(peer.origin, { body: Buffer.from(body) })),
  )

  assert.deepEqual(
    responses.map(({ body }) => Buffer.from(body).toString()),
    bodies,
  )
})

test('a rejected upgrade falls back to HTTP and is not retried immediately', async () => {
  const requests: string[] = []
  const handle = nodeListener(echo)
  const server = createHttpServer((request, response) => {
    requests.push(`${request.method} ${request.url}`)
    if (request.url === '/holdfast/mux') response.writeHead(404).end()
    else handle(request, response)
  })
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const origin = `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`

  await send(origin)
  const second = await send(origin)

  assert.equal(second.status, 200)
  assert.deepEqual(requests, [
    'GET /holdfast/mux',
    'POST /payments/authorize',
    'POST /payments/authorize',
  ])
  server.closeAllConnections()
  server.close()
})

for (const [name, bytes] of [
  ['does not speak HTTP', '220 smtp ready\r\n\r\n'],
  [
    'upgrades to a different protocol',
    'HTTP/1.1 101 X\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
  ],
] as const) {
  test(`a call to a server that ${name} falls back to HTTP and reports the correct outcome`, async () => {
    const requests: string[] = []
    await using peer = await startRawServer((socket) =>
      socket.once('data', (chunk) => {
        const line = chunk.toString('latin1').split(' ', 2).join(' ')
        requests.push(line)
        if (line.startsWith('GET')) socket.end(bytes)
        else socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')
      }),
    )

    assert.equal((await send(peer.origin)).status, 200)
    assert.deepEqual(requests, ['GET /holdfast/mux', 'POST /payments/authorize'])
  })
}

test('a call falls back to HTTP if the server accepts the upgrade and then sends nothing', async () => {
  await using peer = await startRawServer((socket) =>
    socket.on('data', (chunk) => {
      if (chunk.toString('latin1').startsWith('GET')) socket.write(UPGRADE_RESPONSE)
      if (chunk.toString('latin1').startsWith('POST'))
        socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')
    }),
  )

  assert.equal((await send(peer.origin)).status, 200)
})

const connectionFailures: readonly (readonly [string, (socket: Socket) => void])[] = [
  ['is reset', (socket) => socket.resetAndDestroy()],
  ['is closed', (socket) => socket.end()],
  [
    'delivers half a response',
    (socket) => socket.end(encodeFrame(3, 1, encodeMessage('200', 'ha'))),
  ],
  ['delivers invalid frames', (socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')],
]
for (const [name, end] of connectionFailures) {
  test(`a mux connection that ${name} after the request arrives fails the call with an unknown effect`, async () => {
    await using peer = await startUpgradingServer((socket) => {
      socket.write(settingsFrame)
      let seen = ''
      socket.on('data', (chunk) => {
        seen += chunk.toString('latin1')
        if (seen.includes('POST')) end(socket)
      })
    })

    await assert.rejects(send(peer.origin), (error) => {
      assert.ok(isHoldfastError(error, 'HF_CONNECTION_LOST'), String(error))
      return error.effect === 'unknown'
    })
  })
}

test('after a mux connection closes, the next call opens a new one', async () => {
  let connectionCount = 0
  await using peer = await startUpgradingServer((socket) => {
    connectionCount += 1
    socket.write(settingsFrame)
    const isFirst = connectionCount === 1
    socket.on('data', (chunk) => {
      if (!chunk.toString('latin1').includes('POST')) return
      if (isFirst) socket.resetAndDestroy()
      else socket.write(encodeFrame(0x83, 1, encodeMessage('204')))
    })
  })

  await assert.rejects(send(peer.origin))
  assert.equal((await send(peer.origin)).status, 204)
})

test('a stopping server completes in-flight calls without losing or duplicating any', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const seen: string[] = []
  const peer = await startListener(async ({ readBody }) => {
    seen.push(Buffer.from(await readBody(100)).toString())
    if (seen.length === 50) open()
    await mayEnd
    return buildResponse(Buffer.from('"done"'))
  })
  const begun = Array.from({ length: 50 }, (_, n) =>
    send(peer.origin, { body: Buffer.from(`${n}`) }),
  )
  await isOpen

  const closing = peer.close()
  const late = Promise.allSettled(
    Array.from({ length: 50 }, (_, n) => send(peer.origin, { body: Buffer.from(`late ${n}`) })),
  )
  end()

  assert.equal((await Promise.all(begun)).length, 50)
  for (const each of await late) {
    assert.ok(each.status === 'rejected' && isHoldfastError(each.reason, 'HF_CALL_NOT_SENT'))
  }
  await closing
  assert.equal(seen.length, 50)
})

test('the last response of a stopping server arrives even if the client sends a frame in the meantime', async () => {
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const peer = await startListener(async () => {
    open()
    await mayEnd
    return buildResponse(Buffer.alloc(380_000))
  })
  const caller = connect(Number(new URL(peer.origin).port), HOST)
  const upgrade = UPGRADE_RESPONSE.replace(/^.*/, 'GET /holdfast/mux HTTP/1.1\r\nhost: a')
  caller.write(upgrade)
  caller.write(encodeFrame(1, 0, encodeUint32s(1, 1_048_576, 1_048_576)))
  caller.write(encodeFrame(0x82, 1, encodeMessage('GET\n/')))
  await isOpen

  const closing = peer.close()
  end()
  // The whole response has been written to the socket, but the client has not read it yet.
  await settle()
  caller.write(encodeFrame(6, 1, encodeUint32s(131_072)))
  await settle()
  let length = 0
  caller.on('error', () => undefined).on('data', (chunk: Buffer) => (length += chunk.length))
  await once(caller, 'close')

  assert.ok(length > 380_000, `${length} bytes arrived`)
  await closing
})

test('a client that requests an upgrade from a stopping server and then resets the connection does not crash it', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const peer = await startListener(async () => {
    open()
    await mayEnd
    return buildResponse(Buffer.alloc(0))
  })
  const late = connect(Number(new URL(peer.origin).port), HOST)
  late.write('GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\n')
  const begun = send(peer.origin)
  await isOpen

  const closing = peer.close()
  late.write('upgrade: holdfast-mux/1\r\n\r\n')
  const [rejection] = await once(late, 'data')
  late.resetAndDestroy()
  end()

  assert.match(String(rejection), /^HTTP\/1\.1 503 /)
  assert.equal((await begun).status, 200)
  await closing
})

/** Creates a channel with a manual clock. */
function createChannel(origin: string): {
  readonly channel: Channel
  readonly advance: (ms: number) => void
} {
  let nowMs = 0
  const sendOverHttp = (requests: OutgoingRequest) =>
    network.send(origin, { ...requests, transport: 'http' })
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const channel = new Channel(origin, { sendOverHttp, clock })
  return { channel, advance: (ms) => (nowMs += ms) }
}

test('a mux connection is replaced at its maximum age, and its in-flight calls complete on it', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const begun: Socket[] = []
  await using peer = await startUpgradingServer((socket) => {
    begun.push(socket)
    socket.write(settingsFrame)
    const isFirst = begun.length === 1
    socket.on('data', (chunk) => {
      for (const { type, stream } of parseFrames(chunk)) {
        const respond = (): boolean =>
          socket.write(encodeFrame(0x83, stream, encodeMessage(isFirst ? '200' : '202')))
        if ((type & 0x7f) !== 2) continue
        if (stream === 2) void mayEnd.then(respond)
        else respond()
      }
    })
  })
  const { channel, advance } = createChannel(peer.origin)
  await channel.send(muxRequest())
  const long = channel.send(muxRequest())
  advance(300_000)

  // The first call starts a new upgrade. Calls use the old connection until it completes.
  let last = await channel.send(muxRequest())
  while (last.status === 200) last = await channel.send(muxRequest())
  end()

  assert.deepEqual([last.status, (await long).status, begun.length], [202, 200, 2])
  channel.close()
})

test('a rejected upgrade is remembered for exactly one minute', async () => {
  let requests = 0
  const handle = nodeListener(echo)
  const server = createHttpServer((request, response) => {
    if (request.url !== '/holdfast/mux') return handle(request, response)
    requests += 1
    response.writeHead(404).end()
  })
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const { channel, advance } = createChannel(
    `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`,
  )
  const counts: number[] = []
  for (const ms of [0, 59_999, 1]) {
    advance(ms)
    await channel.send(muxRequest())
    counts.push(requests)
  }

  assert.deepEqual(counts, [1, 1, 2])
  server.closeAllConnections()
  server.close()
})

test('h2c and WebSocket upgrade requests get an ordinary HTTP response', async () => {
  await using peer = await startListener(echo)

  for (const upgrade of ['h2c', 'websocket']) {
    const received = await sendRaw(
      peer.origin,
      `GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: ${upgrade}\r\n\r\n`,
    )
    assert.match(received, /^HTTP\/1\.1 200 /)
  }
})

test('a client that violates the mux protocol gets a protocol error and is disconnected', async () => {
  await using peer = await startListener(echo)

  const received = await sendRaw(
    peer.origin,
    'GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: holdfast-mux/1\r\n\r\n',
    'GET / HTTP/1.1\r\n\r\n',
  )

  assert.match(received, /^HTTP\/1\.1 101 /)
  assert.match(received, /frame declares \d+ bytes, but the limit is 32768/)
})

test('L3: a public listener never upgrades to mux and serves requests over HTTP', async () => {
  await using peer = await startListener(echo, true)

  const received = await sendRaw(
    peer.origin,
    'GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: holdfast-mux/1\r\n\r\n',
  )

  assert.match(received, /^HTTP\/1\.1 200 /)
  assert.equal((await send(peer.origin)).status, 200)
})
