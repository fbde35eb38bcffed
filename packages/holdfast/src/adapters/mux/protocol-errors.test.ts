/**
 * Tests protocol violations by the peer. Each must close the connection with a reason and leak
 * nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { isHoldfastError } from '../../base/errors/index.ts'
import type { WireHandler } from '../../base/world/index.ts'
import { ManualWorld, settle } from '../../../../../test/support/manual-world.ts'
import {
  encodeFrame,
  parseFrames,
  encodeMessage,
  encodeUint32s,
  settingsFrame,
} from '../../../../../test/support/mux-frames.ts'
import { MemoryTransport, muxRequest } from '../../../../../test/support/mux-pair.ts'
import { ServerConnection } from './server-connection.ts'
import { ClientConnection } from './client-connection.ts'
import { type Frame, FrameReader } from './frame-reader.ts'
import { decodeResponseHead, decodeRequestHead, encodeRequestHead } from './header-codec.ts'

const request = encodeFrame(0x82, 1, encodeMessage('POST\n/a', '{"n":1}'))

/** Creates a transport and environment for testing one side of a connection against raw bytes. */
function createFixture(): {
  readonly transport: MemoryTransport
  readonly world: ManualWorld
  readonly flush: () => void
  readonly environment: ConstructorParameters<typeof ClientConnection>[3]
} {
  const transport = new MemoryTransport()
  const world = new ManualWorld()
  const callbacks: (() => void)[] = []
  const { clock, timers } = world
  const schedule = (run: () => void): void => void callbacks.push(run)
  const environment = { clock, timers, atEndOfTick: schedule, afterPromises: schedule }
  const flush = (): void => {
    for (const run of callbacks.splice(0)) run()
  }
  return { transport, world, flush, environment }
}

function createServer(
  handle: WireHandler = async () => ({ status: 200, headers: {}, body: Buffer.alloc(0) }),
) {
  const fixture = createFixture()
  const side = new ServerConnection(
    { handle, onClosed: () => {} },
    fixture.transport,
    fixture.environment,
  )
  return { ...fixture, end: side }
}

function createClient() {
  const fixture = createFixture()
  const events = { onReady: (): void => {}, onClosing: (): void => {} }
  const side = new ClientConnection('callee', events, fixture.transport, fixture.environment)
  return { ...fixture, end: side }
}

/** Returns the reason in the last frame written, which must be GOAWAY. */
function readGoawayReason(transport: MemoryTransport): string {
  const last = parseFrames(Buffer.concat(transport.log)).at(-1)
  assert.equal(last?.type, 9, 'the last frame must be GOAWAY')
  return last.payload.toString('utf8', 5)
}

const clientViolations: readonly (readonly [string, readonly Buffer[], RegExp])[] = [
  ['a first frame other than SETTINGS', [request], /first frame must be SETTINGS/],
  ['a second SETTINGS frame', [settingsFrame, settingsFrame], /SETTINGS twice/],
  ['a truncated SETTINGS frame', [encodeFrame(1, 0, encodeUint32s(1))], /has 4 bytes/],
  ['a setting of 0', [encodeFrame(1, 0, encodeUint32s(0, 1, 1))], /SETTINGS value 0/],
  [
    'a setting above the limit',
    [encodeFrame(1, 0, encodeUint32s(1, 2 ** 31, 1))],
    /SETTINGS value 2147483648/,
  ],
  [
    'a frame length of 16 MB',
    [settingsFrame, Buffer.from([255, 255, 255, 4, 0, 0, 0, 1])],
    /16777215 bytes/,
  ],
  ['an unknown frame type', [settingsFrame, encodeFrame(77, 1)], /type 77/],
  ['a RESPONSE frame', [settingsFrame, encodeFrame(0x83, 1, encodeMessage('200'))], /type 131/],
  ['a reused stream ID', [settingsFrame, request, request], /opened after 1/],
  ['stream 0', [settingsFrame, encodeFrame(0x82, 0, encodeMessage('GET\n/'))], /stream 0/],
  [
    'a head that is longer than its frame',
    [settingsFrame, encodeFrame(0x82, 1, Buffer.from([9, 9, 1]))],
    /longer than its frame/,
  ],
  ['an empty REQUEST frame', [settingsFrame, encodeFrame(0x82, 1)], /longer than its frame/],
  [
    'a request without a method',
    [settingsFrame, encodeFrame(0x82, 1, encodeMessage('no'))],
    /no valid method/,
  ],
  [
    'an invalid path',
    [settingsFrame, encodeFrame(0x82, 1, encodeMessage('GET\nhttp://a'))],
    /path/,
  ],
  [
    'a header without a name',
    [settingsFrame, encodeFrame(0x82, 1, encodeMessage('GET\n/\n: x'))],
    /no valid name/,
  ],
  [
    'a duplicate header',
    [settingsFrame, encodeFrame(0x82, 1, encodeMessage('GET\n/\nA1\nA2'))],
    /duplicate header/,
  ],
  [
    'too many headers',
    [
      settingsFrame,
      encodeFrame(
        0x82,
        1,
        encodeMessage(`GET\n/${Array.from({ length: 200 }, (_, n) => `\n:x${n}:1`).join('')}`),
      ),
    ],
    /more than 100/,
  ],
  [
    'a carriage return',
    [settingsFrame, encodeFrame(0x82, 1, encodeMessage('GET\n/\nA1\rB2'))],
    /control characters/,
  ],
  [
    'DATA for a stream that was never opened',
    [settingsFrame, encodeFrame(4, 5, 'x')],
    /never opened/,
  ],
  [
    'DATA after the end of a stream',
    [settingsFrame, request, encodeFrame(4, 1, 'x')],
    /after its end/,
  ],
  [
    'DATA that exceeds the window',
    [
      settingsFrame,
      encodeFrame(2, 1, encodeMessage('PUT\n/')),
      ...Array.from({ length: 3 }, () => encodeFrame(4, 1, Buffer.alloc(32_000))),
    ],
    /window is 65536/,
  ],
  ['a WINDOW_UPDATE of 0', [settingsFrame, encodeFrame(6, 0, encodeUint32s(0))], /0 bytes/],
  ['an empty WINDOW_UPDATE', [settingsFrame, encodeFrame(6, 0)], /has 0 bytes/],
  [
    'a WINDOW_UPDATE that overflows the window',
    [settingsFrame, encodeFrame(6, 0, encodeUint32s(2 ** 31 - 1))],
    /exceeds its limit/,
  ],
  [
    'RST_STREAM without an error code',
    [settingsFrame, request, encodeFrame(5, 1)],
    /exactly 1 byte/,
  ],
]
for (const [name, bytes, reason] of clientViolations) {
  test(`the server reports ${name} and closes the connection`, () => {
    const { end: side, transport, world } = createServer(() => new Promise(() => {}))

    for (const each of bytes) side.connection.receive(each)

    assert.match(readGoawayReason(transport), reason)
    assert.deepEqual([transport.isEnded, side.isBusy(), world.timersPending], [true, false, 0])
  })
}

const serverViolations: readonly (readonly [string, readonly Buffer[], RegExp])[] = [
  [
    'a response for a stream that was never opened',
    [settingsFrame, encodeFrame(0x83, 9, encodeMessage('200'))],
    /never opened/,
  ],
  ['an invalid status', [settingsFrame, encodeFrame(0x83, 1, encodeMessage('99x'))], /status/],
  [
    'a duplicate response',
    [
      settingsFrame,
      encodeFrame(3, 1, encodeMessage('200')),
      encodeFrame(3, 1, encodeMessage('200')),
    ],
    /twice/,
  ],
  ['a body without a head', [settingsFrame, encodeFrame(4, 1, 'x')], /without a head/],
  ['a REQUEST frame', [settingsFrame, encodeFrame(2, 1, encodeMessage('GET\n/'))], /type 2/],
]
for (const [name, bytes, reason] of serverViolations) {
  test(`the client reports ${name} and fails its calls as lost`, async () => {
    const { end: side, transport, flush, world } = createClient()
    side.connection.receive(settingsFrame)
    const sent = assert.rejects(side.send(muxRequest()), (error) =>
      isHoldfastError(error, 'HF_CONNECTION_LOST'),
    )
    flush()

    for (const each of bytes.slice(1)) side.connection.receive(each)

    await sent
    assert.match(readGoawayReason(transport), reason)
    assert.deepEqual([transport.isEnded, side.isBusy(), world.timersPending], [true, false, 0])
  })
}

test('A2: rapidly opening and resetting streams does not bypass the handler limit', () => {
  let running = 0
  const {
    end: side,
    transport,
    flush,
  } = createServer(() => {
    running += 1
    return new Promise(() => {})
  })
  side.connection.receive(settingsFrame)

  for (let stream = 1; stream <= 17_000; stream += 1) {
    side.connection.receive(encodeFrame(0x82, stream, encodeMessage('GET\n/')))
    side.connection.receive(encodeFrame(5, stream, Buffer.from([0])))
  }
  flush()

  assert.equal(running, 16_384)
  const rejected = parseFrames(Buffer.concat(transport.log)).filter(
    ({ type, payload }) => type === 5 && payload[0] === 1,
  )
  assert.equal(rejected.length, 17_000 - 16_384)
})

const unreadResponseCases: readonly (readonly [string, number, number, number])[] = [
  ['large responses sequentially', 1_048_576, 1, 65],
  ['large responses concurrently', 1_048_576, 300, 65],
  ['small responses', 2, 100, 16_384],
]
for (const [name, bodyBytes, batchSize, responsesMax] of unreadResponseCases) {
  test(`A3: a client that requests ${name} and never reads them is eventually rejected`, async () => {
    const body = Buffer.alloc(bodyBytes)
    const {
      end: side,
      transport,
      flush,
    } = createServer(async () => ({ status: 200, headers: {}, body }))
    side.connection.receive(encodeFrame(1, 0, encodeUint32s(1, 1, 1)))
    // The client advertises a 1-byte window and never grants more credit.
    for (let stream = 1; stream <= responsesMax + 300; stream += 1) {
      side.connection.receive(encodeFrame(0x82, stream, encodeMessage('GET\n/')))
      if (stream % batchSize > 0) continue
      await settle()
      flush()
    }
    await settle()
    flush()

    const responses = parseFrames(Buffer.concat(transport.log)).filter(({ type }) => type === 3)
    assert.equal(responses.length, responsesMax)
  })
}

test('a client that sends pings without reading is disconnected', () => {
  const { end: side, transport } = createServer()
  transport.highWaterMark = 0
  side.connection.receive(settingsFrame)
  const pings = Buffer.concat(Array.from({ length: 10_000 }, () => encodeFrame(7, 0)))

  for (let rounds = 0; rounds < 300; rounds += 1) side.connection.receive(pings)

  assert.ok(transport.isEnded)
})

test('a frame that takes more than 30 seconds to arrive closes the connection', async () => {
  const { end: side, transport, world } = createServer()
  side.connection.receive(settingsFrame)

  for (const byte of request.subarray(0, 18)) {
    side.connection.receive(Buffer.from([byte]))
    await world.advance(2_000)
  }

  assert.match(readGoawayReason(transport), /longer than 30000 ms/)
})

const frames = fc.array(
  fc.record(
    { type: fc.nat(255), stream: fc.nat(2 ** 31), payload: fc.uint8Array({ maxLength: 60 }) },
    { noNullPrototype: true },
  ),
  { maxLength: 12 },
)

test('R1: the same bytes produce the same frames, however they are split into chunks', () => {
  fc.assert(
    fc.property(
      frames,
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }),
      (sent, sizes) => {
        const bytes = Buffer.concat(
          sent.map((each) => encodeFrame(each.type, each.stream, each.payload)),
        )
        const found: typeof sent = []
        const reader = new FrameReader(({ type, stream, bytes: all, from, to }: Frame) =>
          found.push({ type, stream, payload: Uint8Array.from(all.subarray(from, to)) }),
        )
        for (let at = 0, index = 0; at < bytes.length; index += 1) {
          const size = sizes[index % sizes.length] ?? 1
          reader.read(bytes.subarray(at, at + size))
          at += size
        }
        assert.deepEqual(found, sent)
        assert.equal(reader.isWithinFrame, false)
      },
    ),
  )
})

test('for arbitrary input, the server only responds, waits or closes the connection', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.boolean(),
      frames,
      fc.uint8Array({ maxLength: 200 }),
      async (sendsSettings, sent, rest) => {
        const { end: side, transport, world } = createServer()
        if (sendsSettings) side.connection.receive(settingsFrame)
        for (const each of sent)
          side.connection.receive(encodeFrame(each.type, each.stream, each.payload))
        side.connection.receive(Buffer.from(rest))
        await settle()
        side.connection.onDisconnect('reset')
        assert.ok(transport.isEnded || transport.isDestroyed)
        assert.deepEqual([side.isBusy(), world.timersPending], [false, 0])
      },
    ),
    { numRuns: 150 },
  )
})

test('for corrupted responses, each call completes once with a response or a classified error', async () => {
  const validBytes = Buffer.concat([
    encodeFrame(3, 1, encodeMessage('200\nAapplication/json', '{"ok"')),
    encodeFrame(0x84, 1, ':true}'),
    encodeFrame(0x83, 2, encodeMessage('503\nJelsewhere', '{}')),
    encodeFrame(5, 3, Buffer.from([1])),
    encodeFrame(6, 0, encodeUint32s(70_000)),
  ])
  const mutation = fc.record({ at: fc.nat(validBytes.length - 1), byte: fc.nat(255) })
  await fc.assert(
    fc.asyncProperty(
      fc.array(mutation, { maxLength: 4 }),
      fc.nat(validBytes.length),
      async (mutations, cut) => {
        const { end: side, flush, world } = createClient()
        side.connection.receive(settingsFrame)
        const calls = [1, 2, 3, 4].map(() => side.send(muxRequest({ responseBytesMax: 1_000 })))
        const results = Promise.allSettled(calls)
        flush()
        const bytes = Buffer.from(validBytes)
        for (const { at, byte } of mutations) bytes[at] = byte
        side.connection.receive(bytes.subarray(0, cut))
        side.connection.onDisconnect('reset')
        for (const result of await results) {
          if (result.status === 'fulfilled')
            assert.ok(result.value.status >= 200 && result.value.status <= 599)
          else
            assert.ok(
              isHoldfastError(result.reason, 'HF_CONNECTION_LOST') ||
                isHoldfastError(result.reason, 'HF_CALL_NOT_SENT'),
            )
        }
        assert.deepEqual([side.isBusy(), world.timersPending], [false, 0])
      },
    ),
    { numRuns: 300 },
  )
})

test('H1: a head either round-trips or is rejected before it is sent', () => {
  const name = fc.constantFrom(
    'content-type',
    'traceparent',
    'x-a',
    'a:b',
    'A',
    '',
    'hasOwnProperty',
  )
  const value = fc.string({
    unit: fc.constantFrom('a', ' ', ':', '\n', '\r', '\t', 'é', '€', '\0'),
  })
  fc.assert(
    fc.property(fc.dictionary(name, value, { noNullPrototype: true }), (headers) => {
      const head = { method: 'POST', path: '/a?b=c', headers }
      const text = encodeRequestHead(head)
      const isOneLine = Object.values(headers).every((each) => /^[\t -~\u0080-\u00ff]*$/.test(each))
      if (!isOneLine) assert.equal(text, undefined)
      else if (text !== undefined) assert.deepEqual(decodeRequestHead(text), head)
    }),
  )
})

test('H1: a response without headers decodes to empty headers', () => {
  assert.deepEqual(decodeResponseHead('204'), { status: 204, headers: {} })
})
