/**
 * Conformance suite for the `Network` interface, run against HTTP on loopback and against
 * the in-memory network. It also covers cases that are specific to HTTP: slow, malformed and
 * oversized input.
 *
 * These tests open real ports, but none of them waits for time to pass.
 */
import assert from 'node:assert/strict'
import { createServer as createHttpServer } from 'node:http'
import type { Socket } from 'node:net'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { Network } from '../../src/core/base/world/world.ts'
import type {
  OutgoingRequest,
  WireHandler,
  WireResponse,
} from '../../src/core/base/world/network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { fetchHandler, nodeListener } from '../../src/core/http/node/mount.ts'
import { ManualNetwork } from '../support/manual-world.ts'
import { sendRaw, HOST, startRawServer } from '../support/raw-socket.ts'

const http = httpNetwork()
after(() => http.close())

const networks: readonly (readonly [string, Network])[] = [
  ['http', http],
  ['memory', new ManualNetwork()],
]

/** Responds with the request that it received. */
const echo: WireHandler = async ({ method, path, headers, readBody }) => {
  const body = text(await readBody(1_000_000))
  return buildResponse(200, JSON.stringify({ method, path, header: headers['x-mine'], body }))
}

function buildResponse(status: number, body: string | Uint8Array): WireResponse {
  const bytes = typeof body === 'string' ? new TextEncoder().encode(body) : body
  return { status, headers: { 'content-type': 'application/json' }, body: bytes }
}

function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}

function request(overrides: Partial<OutgoingRequest> = {}): OutgoingRequest {
  return {
    method: 'POST',
    path: '/orders/place?x=1',
    headers: { 'x-mine': 'ä b', 'content-type': 'application/json' },
    body: new TextEncoder().encode('{"é":"😀"}'),
    signal: new AbortController().signal,
    responseBytesMax: 1_000_000,
    ...overrides,
  }
}

async function startListener(
  network: Network,
  handler: WireHandler,
): Promise<AsyncDisposable & { readonly origin: string }> {
  const listener = await network.listen({ host: HOST, port: 0 }, handler)
  return { origin: listener.origin, [Symbol.asyncDispose]: () => listener.close() }
}

for (const [name, network] of networks) {
  test(`${name}: the method, path, headers, body and response arrive unchanged`, async () => {
    await using peer = await startListener(network, echo)

    const actual = await network.send(peer.origin, request({ headers: { 'x-mine': 'a b' } }))

    assert.equal(actual.status, 200)
    assert.equal(actual.headers['content-type'], 'application/json')
    assert.deepEqual(JSON.parse(text(actual.body)), {
      method: 'POST',
      path: '/orders/place?x=1',
      header: 'a b',
      body: '{"é":"😀"}',
    })
  })

  test(`${name}: a request without a body is read as an empty body`, async () => {
    await using peer = await startListener(network, echo)

    const actual = await network.send(peer.origin, request({ method: 'GET', body: undefined }))

    assert.equal(JSON.parse(text(actual.body)).body, '')
  })

  test(`${name}: a call to a closed port is reported as not sent`, async () => {
    const peer = await network.listen({ host: HOST, port: 0 }, echo)
    await peer.close()

    await assert.rejects(network.send(peer.origin, request()), (error) => {
      assert.ok(isHoldfastError(error, 'HF_CALL_NOT_SENT'))
      return error.effect === 'none'
    })
  })

  test(`${name}: a request whose signal is already aborted is not sent`, async () => {
    let seen = 0
    await using peer = await startListener(network, async () => {
      seen += 1
      return buildResponse(200, '')
    })

    const sent = network.send(
      peer.origin,
      request({ signal: AbortSignal.abort(new Error('late')) }),
    )

    await assert.rejects(sent, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
    assert.equal(seen, 0)
  })

  test(`${name}: aborting during the handler fails the call with an unknown effect and aborts the handler's signal`, async () => {
    const { promise: aborted, resolve } = Promise.withResolvers<void>()
    const controller = new AbortController()
    await using peer = await startListener(network, async ({ signal }) => {
      signal.addEventListener('abort', () => resolve())
      controller.abort(new Error('enough'))
      await aborted
      return buildResponse(200, '')
    })

    await assert.rejects(
      network.send(peer.origin, request({ signal: controller.signal })),
      (error) => {
        assert.ok(isHoldfastError(error, 'HF_CONNECTION_LOST'))
        return error.effect === 'unknown'
      },
    )
    await aborted
  })

  test(`${name}: a response over the size limit is rejected`, async () => {
    await using peer = await startListener(network, async () =>
      buildResponse(200, 'x'.repeat(100_001)),
    )

    await assert.rejects(
      network.send(peer.origin, request({ responseBytesMax: 100_000 })),
      (error) => isHoldfastError(error, 'HF_CONNECTION_LOST') && /100000 bytes/.test(error.message),
    )
    const allowed = await network.send(peer.origin, request({ responseBytesMax: 100_001 }))
    assert.equal(allowed.body.length, 100_001)
  })

  test(`${name}: a request body over the size limit is rejected without being read completely`, async () => {
    await using peer = await startListener(network, async ({ readBody }) => {
      try {
        return buildResponse(200, await readBody(1_000))
      } catch (error) {
        return buildResponse(413, isHoldfastError(error) ? error.code : 'something else')
      }
    })

    const actual = await network.send(peer.origin, request({ body: new Uint8Array(1_001) }))

    assert.deepEqual([actual.status, text(actual.body)], [413, 'HF_BODY_TOO_LARGE'])
  })

  test(`${name}: the error for a port that is in use includes the port number`, async () => {
    await using peer = await startListener(network, echo)
    const port = Number(new URL(peer.origin).port)

    await assert.rejects(
      network.listen({ host: HOST, port }, echo),
      (error) => isHoldfastError(error, 'HF_PORT_IN_USE') && error.message.includes(String(port)),
    )
  })

  test(`${name}: closing a listener completes in-flight requests and accepts no new ones`, async () => {
    const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
    const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
    const peer = await network.listen({ host: HOST, port: 0 }, async () => {
      open()
      await mayEnd
      return buildResponse(200, 'late')
    })
    const sent = network.send(peer.origin, request())
    await isOpen

    const closing = peer.close()
    end()

    assert.equal(text((await sent).body), 'late')
    await closing
    await assert.rejects(network.send(peer.origin, request()), (error) =>
      isHoldfastError(error, 'HF_CALL_NOT_SENT'),
    )
  })

  test(`${name}: a hundred concurrent calls each get their own response`, async () => {
    await using peer = await startListener(network, echo)

    const bodies = Array.from({ length: 100 }, (_, n) => `"${n}"`)
    const actual = await Promise.all(
      bodies.map((body) =>
        network.send(peer.origin, request({ body: new TextEncoder().encode(body) })),
      ),
    )

    assert.deepEqual(
      actual.map((each) => JSON.parse(text(each.body)).body),
      bodies,
    )
  })
}

const connectionFailures: readonly (readonly [string, (socket: Socket) => void])[] = [
  [
    'is reset when the request arrives',
    (socket) => socket.once('data', () => socket.resetAndDestroy()),
  ],
  ['is closed when the request arrives', (socket) => socket.once('data', () => socket.end())],
  [
    'is closed in the middle of the response',
    (socket) =>
      socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf')),
  ],
  [
    'returns data that is not HTTP',
    (socket) => socket.once('data', () => socket.end('220 smtp ready\r\n\r\n')),
  ],
]
for (const [name, serve] of connectionFailures) {
  test(`http: a connection that ${name} fails the call with an unknown effect`, async () => {
    await using peer = await startRawServer(serve)

    await assert.rejects(http.send(peer.origin, request()), (error) => {
      assert.ok(isHoldfastError(error, 'HF_CONNECTION_LOST'), String(error))
      return error.effect === 'unknown'
    })
  })
}

test('http: a call on a dead keep-alive connection has an unknown effect and is never reported as not sent', async () => {
  let requests = 0
  await using peer = await startRawServer((socket) =>
    socket.on('data', () => {
      requests += 1
      if (requests > 1) socket.resetAndDestroy()
      else socket.write('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')
    }),
  )
  await http.send(peer.origin, request())

  await assert.rejects(http.send(peer.origin, request()), (error) =>
    isHoldfastError(error, 'HF_CONNECTION_LOST'),
  )
  assert.equal(requests, 2)
})

test('http: calls to an unresolvable host or an invalid origin are reported as not sent', async () => {
  for (const origin of ['http://no-such-host.invalid:1', 'payments', 'ftp://x']) {
    await assert.rejects(http.send(origin, request()), (error) =>
      isHoldfastError(error, 'HF_CALL_NOT_SENT'),
    )
  }
})

test('http: a call that is aborted while it waits for a connection is never sent', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const seen: string[] = []
  await using peer = await startListener(http, async ({ path }) => {
    seen.push(path)
    await mayEnd
    return buildResponse(200, '')
  })
  const busy = Array.from({ length: 64 }, () => http.send(peer.origin, request({ path: '/busy' })))
  const controller = new AbortController()
  const waiting = http.send(peer.origin, request({ path: '/waiting', signal: controller.signal }))

  controller.abort(new Error('enough'))

  await assert.rejects(waiting, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  end()
  await Promise.all(busy)
  await http.send(peer.origin, request({ path: '/after' }))
  assert.ok(!seen.includes('/waiting'))
  assert.ok(seen.includes('/after'))
})

test('http: calls over the per-origin limit are rejected immediately instead of queued', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  await using peer = await startListener(http, async () => {
    await mayEnd
    return buildResponse(200, '')
  })
  const busy = Array.from({ length: 1_024 }, () => http.send(peer.origin, request()))

  await assert.rejects(
    http.send(peer.origin, request()),
    (error) =>
      isHoldfastError(error, 'HF_CALL_NOT_SENT') && /1024 concurrent requests/.test(error.message),
  )
  end()
  await Promise.all(busy)
})

const limitedEcho: WireHandler = async ({ readBody }) => {
  try {
    return buildResponse(200, await readBody(1_000))
  } catch (error) {
    return buildResponse(413, isHoldfastError(error) ? error.message : '')
  }
}

for (const [name, bytes, status] of [
  ['nonsense', 'HELO you\r\n\r\n', 400],
  ['a header without a colon', 'GET / HTTP/1.1\r\nhost: a\r\nbroken header\r\n\r\n', 400],
  [
    'a duplicated content-length',
    'POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab',
    400,
  ],
  [
    'content-length combined with chunked encoding',
    'POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n',
    400,
  ],
  ['a 20 kB header', `GET / HTTP/1.1\r\nhost: a\r\nx: ${'x'.repeat(20_000)}\r\n\r\n`, 431],
] as const) {
  test(`http: ${name} gets a problem document, and the connection is closed`, async () => {
    await using peer = await startListener(http, echo)

    const received = await sendRaw(peer.origin, bytes)

    assert.match(received, new RegExp(`^HTTP/1\\.1 ${status} `))
    assert.match(received, /content-type: application\/problem\+json/)
    assert.equal(JSON.parse(received.split('\r\n\r\n', 2)[1] ?? '').code, 'HF_REQUEST_MALFORMED')
  })
}

test('http: a body that declares 10 MB is rejected before it is read, and the connection is closed', async () => {
  await using peer = await startListener(http, limitedEcho)

  const received = await sendRaw(
    peer.origin,
    'POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 10000000\r\n\r\n',
  )

  assert.match(received, /^HTTP\/1\.1 413 /)
  assert.match(received, /connection: close/i)
  assert.match(received, /the request declares 10000000 bytes, but the limit is 1000/)
})

test('http: an endless chunked body is rejected once it exceeds the limit', async () => {
  await using peer = await startListener(http, limitedEcho)
  const chunk = `3e8\r\n${'x'.repeat(1_000)}\r\n`

  const received = await sendRaw(
    peer.origin,
    'POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n',
    chunk,
    chunk,
  )

  assert.match(received, /^HTTP\/1\.1 413 /)
})

test('http: a real client that sends 10 MB gets a 413 response instead of a broken connection', async () => {
  await using peer = await startListener(http, limitedEcho)

  const actual = await http.send(peer.origin, request({ body: new Uint8Array(10_000_000) }))

  assert.equal(actual.status, 413)
})

test('a service can be mounted in a node:http server and in a fetch handler', async () => {
  const server = createHttpServer(nodeListener(echo))
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : undefined
  const init = { method: 'POST', body: '{"a":1}', headers: { 'x-mine': 'm' } }

  const overNode = await fetch(`http://${HOST}:${port}/a/b?c=d`, init)
  const overFetch = await fetchHandler(echo)(new Request(`http://any/a/b?c=d`, init))

  const expected = { method: 'POST', path: '/a/b?c=d', header: 'm', body: '{"a":1}' }
  assert.deepEqual(await overNode.json(), expected)
  assert.deepEqual(await overFetch.json(), expected)
  server.closeAllConnections()
  server.close()
})

test('a fetch handler rejects a body over the limit and omits the body of a 204 response', async () => {
  const oversized = new Request('http://any/', { method: 'POST', body: new Uint8Array(1_001) })

  const rejected = await fetchHandler(limitedEcho)(oversized)
  const empty = await fetchHandler(async () => buildResponse(204, 'null'))(
    new Request('http://any/'),
  )

  assert.equal(rejected.status, 413)
  assert.deepEqual([empty.status, await empty.text()], [204, ''])
})

test('http: h2c and WebSocket upgrade requests get an ordinary HTTP response', async () => {
  await using peer = await startListener(http, echo)

  for (const upgrade of ['h2c', 'websocket']) {
    const received = await sendRaw(
      peer.origin,
      `GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: ${upgrade}\r\n\r\n`,
    )
    assert.match(received, /^HTTP\/1\.1 200 /)
  }
})
