/**
 * Sessions on real sockets: how one is agreed on, what happens where it is not, and how it ends.
 *
 * What every transport must do stands in `transport.test.ts`, which runs over sessions, too. No test
 * waits for time to pass.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { connect, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type {
  Listener,
  OutgoingRequest,
  WireHandler,
  WireResponse,
} from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { nodeListener } from '../../packages/holdfast/src/adapters/http/mount.ts'
import { Channel } from '../../packages/holdfast/src/adapters/mux/channel.ts'
import { settle } from '../support/manual-world.ts'
import { sendRaw, HOST, startRawServer } from '../support/raw-socket.ts'
import { encodeFrame, parseFrames, encodeMessage, encodeUint32s, settingsFrame } from '../support/session-bytes.ts'
import { muxRequest } from '../support/session-pair.ts'

const network = httpNetwork()
after(() => network.close())

const AGREED =
  'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: holdfast-mux/1\r\n\r\n'

const echo: WireHandler = async ({ readBody }) => answer(await readBody(1_000_000))

function answer(body: Uint8Array): WireResponse {
  return { status: 200, headers: { 'content-type': 'application/json' }, body }
}

function send(origin: string, over: Partial<OutgoingRequest> = {}): Promise<WireResponse> {
  return network.send(origin, muxRequest({ transport: 'mux', ...over }))
}

async function listening(
  handler: WireHandler,
  isPublic = false,
): Promise<AsyncDisposable & Pick<Listener, 'origin' | 'close'>> {
  const listener = await network.listen({ host: HOST, port: 0, isPublic }, handler)
  return { ...listener, [Symbol.asyncDispose]: () => listener.close() }
}

/** A callee of raw bytes: agrees, and then does what the test says. */
function agreeing(
  then: (socket: Socket) => void,
): Promise<AsyncDisposable & { readonly origin: string; readonly asked: string[] }> {
  const asked: string[] = []
  return startRawServer((socket) =>
    socket.once('data', (chunk) => {
      asked.push(chunk.toString('latin1').split(' ', 2).join(' '))
      socket.write(AGREED)
      then(socket)
    }),
  ).then((place) => ({ ...place, asked }))
}

test('ten thousand calls are under way at once, where HTTP would refuse the 193rd', async () => {
  const { promise: allCame, resolve: all } = Promise.withResolvers<void>()
  let count = 0
  await using place = await listening(async (request) => {
    count += 1
    if (count === 10_000) all()
    await allCame
    return echo(request)
  })
  const bodies = Array.from({ length: 10_000 }, (_, n) => String(n))

  const got = await Promise.all(
    bodies.map((body) => send(place.origin, { body: Buffer.from(body) })),
  )

  assert.deepEqual(
    got.map(({ body }) => Buffer.from(body).toString()),
    bodies,
  )
})

test('who refuses the upgrade is asked over HTTP, and not asked again for a while', async () => {
  const asked: string[] = []
  const handle = nodeListener(echo)
  const server = createHttpServer((request, response) => {
    asked.push(`${request.method} ${request.url}`)
    if (request.url === '/holdfast/mux') response.writeHead(404).end()
    else handle(request, response)
  })
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const origin = `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`

  await send(origin)
  const second = await send(origin)

  assert.equal(second.status, 200)
  assert.deepEqual(asked, [
    'GET /holdfast/mux',
    'POST /payments/authorize',
    'POST /payments/authorize',
  ])
  server.closeAllConnections()
  server.close()
})

for (const [name, bytes] of [
  ['says nothing that is HTTP', '220 smtp ready\r\n\r\n'],
  [
    'agrees to something else',
    'HTTP/1.1 101 X\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
  ],
] as const) {
  test(`a callee that ${name} is asked over HTTP, and the call keeps its truth`, async () => {
    const asked: string[] = []
    await using place = await startRawServer((socket) =>
      socket.once('data', (chunk) => {
        const line = chunk.toString('latin1').split(' ', 2).join(' ')
        asked.push(line)
        if (line.startsWith('GET')) socket.end(bytes)
        else socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')
      }),
    )

    assert.equal((await send(place.origin)).status, 200)
    assert.deepEqual(asked, ['GET /holdfast/mux', 'POST /payments/authorize'])
  })
}

test('a callee that agrees and says nothing more is asked over HTTP', async () => {
  await using place = await startRawServer((socket) =>
    socket.on('data', (chunk) => {
      if (chunk.toString('latin1').startsWith('GET')) socket.write(AGREED)
      if (chunk.toString('latin1').startsWith('POST'))
        socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n')
    }),
  )

  assert.equal((await send(place.origin)).status, 200)
})

const endings: readonly (readonly [string, (socket: Socket) => void])[] = [
  ['is reset', (socket) => socket.resetAndDestroy()],
  ['is closed', (socket) => socket.end()],
  ['carries half an answer', (socket) => socket.end(encodeFrame(3, 1, encodeMessage('200', 'ha')))],
  ['carries garbage', (socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')],
]
for (const [name, end] of endings) {
  test(`a session that ${name} when the request arrives loses the call, with unknown effect`, async () => {
    await using place = await agreeing((socket) => {
      socket.write(settingsFrame)
      let seen = ''
      socket.on('data', (chunk) => {
        seen += chunk.toString('latin1')
        if (seen.includes('POST')) end(socket)
      })
    })

    await assert.rejects(send(place.origin), (error) => {
      assert.ok(isHoldfastError(error, 'HF_CONNECTION_LOST'), String(error))
      return error.effect === 'unknown'
    })
  })
}

test('after a session has ended, the next call agrees on another', async () => {
  let sessions = 0
  await using place = await agreeing((socket) => {
    sessions += 1
    socket.write(settingsFrame)
    const isFirst = sessions === 1
    socket.on('data', (chunk) => {
      if (!chunk.toString('latin1').includes('POST')) return
      if (isFirst) socket.resetAndDestroy()
      else socket.write(encodeFrame(0x83, 1, encodeMessage('204')))
    })
  })

  await assert.rejects(send(place.origin))
  assert.equal((await send(place.origin)).status, 204)
})

test('a callee that stops answers what it has begun; nothing is lost, nothing is doubled', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const seen: string[] = []
  const place = await listening(async ({ readBody }) => {
    seen.push(Buffer.from(await readBody(100)).toString())
    if (seen.length === 50) open()
    await mayEnd
    return answer(Buffer.from('"done"'))
  })
  const begun = Array.from({ length: 50 }, (_, n) =>
    send(place.origin, { body: Buffer.from(`${n}`) }),
  )
  await isOpen

  const closing = place.close()
  const late = Promise.allSettled(
    Array.from({ length: 50 }, (_, n) => send(place.origin, { body: Buffer.from(`late ${n}`) })),
  )
  end()

  assert.equal((await Promise.all(begun)).length, 50)
  for (const each of await late) {
    assert.ok(each.status === 'rejected' && isHoldfastError(each.reason, 'HF_CALL_NOT_SENT'))
  }
  await closing
  assert.equal(seen.length, 50)
})

test('the last answer of a callee that stops arrives, though its caller says something meanwhile', async () => {
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const place = await listening(async () => {
    open()
    await mayEnd
    return answer(Buffer.alloc(380_000))
  })
  const caller = connect(Number(new URL(place.origin).port), HOST)
  const upgrade = AGREED.replace(/^.*/, 'GET /holdfast/mux HTTP/1.1\r\nhost: a')
  caller.write(upgrade)
  caller.write(encodeFrame(1, 0, encodeUint32s(1, 1_048_576, 1_048_576)))
  caller.write(encodeFrame(0x82, 1, encodeMessage('GET\n/')))
  await isOpen

  const closing = place.close()
  end()
  // All was given to the connection, which holds more than the caller has read.
  await settle()
  caller.write(encodeFrame(6, 1, encodeUint32s(131_072)))
  await settle()
  let length = 0
  caller.on('error', () => undefined).on('data', (chunk: Buffer) => (length += chunk.length))
  await once(caller, 'close')

  assert.ok(length > 380_000, `${length} bytes arrived`)
  await closing
})

test('who asks a callee that stops for a session, and is gone before the answer, does not end its process', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const { promise: isOpen, resolve: open } = Promise.withResolvers<void>()
  const place = await listening(async () => {
    open()
    await mayEnd
    return answer(Buffer.alloc(0))
  })
  const late = connect(Number(new URL(place.origin).port), HOST)
  late.write('GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\n')
  const begun = send(place.origin)
  await isOpen

  const closing = place.close()
  late.write('upgrade: holdfast-mux/1\r\n\r\n')
  const [refusal] = await once(late, 'data')
  late.resetAndDestroy()
  end()

  assert.match(String(refusal), /^HTTP\/1\.1 503 /)
  assert.equal((await begun).status, 200)
  await closing
})

/** A channel whose time the test moves. */
function channelTo(origin: string): {
  readonly channel: Channel
  readonly pass: (ms: number) => void
} {
  let nowMs = 0
  const sendOverHttp = (asked: OutgoingRequest) => network.send(origin, { ...asked, transport: 'http' })
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const channel = new Channel(origin, { sendOverHttp, clock })
  return { channel, pass: (ms) => (nowMs += ms) }
}

test('a session is replaced before it is old, and its open calls end where they began', async () => {
  const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
  const begun: Socket[] = []
  await using place = await agreeing((socket) => {
    begun.push(socket)
    socket.write(settingsFrame)
    const isFirst = begun.length === 1
    socket.on('data', (chunk) => {
      for (const { type, stream } of parseFrames(chunk)) {
        const answers = (): boolean =>
          socket.write(encodeFrame(0x83, stream, encodeMessage(isFirst ? '200' : '202')))
        if ((type & 0x7f) !== 2) continue
        if (stream === 2) void mayEnd.then(answers)
        else answers()
      }
    })
  })
  const { channel, pass } = channelTo(place.origin)
  await channel.send(muxRequest())
  const long = channel.send(muxRequest())
  pass(300_000)

  // The first of these makes it agree on another; meanwhile they go where the others went.
  let last = await channel.send(muxRequest())
  // oxlint-disable-next-line no-await-in-loop -- until the other one carries
  while (last.status === 200) last = await channel.send(muxRequest())
  end()

  assert.deepEqual([last.status, (await long).status, begun.length], [202, 200, 2])
  channel.close()
})

test('a refusal is remembered for a minute and no longer', async () => {
  let asked = 0
  const handle = nodeListener(echo)
  const server = createHttpServer((request, response) => {
    if (request.url !== '/holdfast/mux') return handle(request, response)
    asked += 1
    response.writeHead(404).end()
  })
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve))
  const address = server.address()
  const { channel, pass } = channelTo(
    `http://${HOST}:${typeof address === 'object' ? address?.port : ''}`,
  )
  const counts: number[] = []
  for (const ms of [0, 59_999, 1]) {
    pass(ms)
    // oxlint-disable-next-line no-await-in-loop -- one after the other
    await channel.send(muxRequest())
    counts.push(asked)
  }

  assert.deepEqual(counts, [1, 1, 2])
  server.closeAllConnections()
  server.close()
})

test('curl that offers h2c, and a browser that wants a WebSocket, are answered over HTTP', async () => {
  await using place = await listening(echo)

  for (const upgrade of ['h2c', 'websocket']) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other
    const received = await sendRaw(
      place.origin,
      `GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: ${upgrade}\r\n\r\n`,
    )
    assert.match(received, /^HTTP\/1\.1 200 /)
  }
})

test('a stranger on a session is told his fault, and the connection ends', async () => {
  await using place = await listening(echo)

  const received = await sendRaw(
    place.origin,
    'GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: holdfast-mux/1\r\n\r\n',
    'GET / HTTP/1.1\r\n\r\n',
  )

  assert.match(received, /^HTTP\/1\.1 101 /)
  assert.match(received, /frame declares \d+ bytes, but the limit is 32768/)
})

test('L3: where strangers connect nobody gets a session, and requests are answered as ever', async () => {
  await using place = await listening(echo, true)

  const received = await sendRaw(
    place.origin,
    'GET /holdfast/mux HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: holdfast-mux/1\r\n\r\n',
  )

  assert.match(received, /^HTTP\/1\.1 200 /)
  assert.equal((await send(place.origin)).status, 200)
})
