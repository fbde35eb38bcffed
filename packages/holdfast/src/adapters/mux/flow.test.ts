/**
 * Tests flow control. Neither side buffers more than it granted, and one body does not block
 * another.
 */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { isHoldfastError } from '../../base/errors/index.ts'
import type { WireHandler, WireResponse } from '../../base/world/index.ts'
import { encodeFrame, encodeMessage } from '../../../../../test/support/mux-frames.ts'
import { MuxPair, muxRequest } from '../../../../../test/support/mux-pair.ts'

const MIB = 1_048_576

function okResponse(body: Uint8Array): WireResponse {
  return { status: 200, headers: {}, body }
}

const countBodyBytes: WireHandler = async ({ readBody }) =>
  okResponse(Buffer.from(String((await readBody(10 * MIB)).length)))

async function connect(handle: WireHandler): Promise<MuxPair> {
  const pair = new MuxPair(handle)
  await pair.flush()
  return pair
}

async function sendAndWait(
  pair: MuxPair,
  request: ReturnType<typeof muxRequest>,
): Promise<WireResponse> {
  const sent = pair.client.send(request)
  await pair.flush()
  return sent
}

function sentBytes(pair: MuxPair): number {
  return pair.toServer.log.reduce((sum, each) => sum + each.length, 0)
}

test('S1: only one window of a body is sent until the handler reads it', async () => {
  const { promise: mayRead, resolve: read } = Promise.withResolvers<void>()
  const pair = await connect(async (request) => {
    await mayRead
    return countBodyBytes(request)
  })
  const sent = pair.client.send(muxRequest({ body: Buffer.alloc(5 * MIB) }))
  await pair.flush()
  const unread = sentBytes(pair)

  read()
  await pair.flush()

  assert.ok(
    unread > 65_536 && unread < 66_536,
    `${unread} bytes were sent before the handler read them`,
  )
  assert.equal((await sent).body.toString(), String(5 * MIB))
})

test('A3: unread bodies use at most one connection window in total', async () => {
  const { promise: mayRead, resolve: read } = Promise.withResolvers<void>()
  const pair = await connect(async (request) => {
    await mayRead
    return countBodyBytes(request)
  })
  const body = Buffer.alloc(MIB)
  const sent = Array.from({ length: 40 }, () => pair.client.send(muxRequest({ body })))
  await pair.flush()
  const unread = sentBytes(pair)

  read()
  await pair.flush()

  assert.ok(unread < MIB + 20_000, `${unread} bytes were sent before the handlers read them`)
  const lengths = (await Promise.all(sent)).map((each) => each.body.toString())
  assert.deepEqual(new Set(lengths), new Set([String(MIB)]))
})

test('S2: an oversized body is rejected after one window, and the connection stays usable', async () => {
  const pair = await connect(async ({ readBody }) => {
    try {
      return okResponse(await readBody(1_000))
    } catch (error) {
      return {
        status: isHoldfastError(error, 'HF_BODY_TOO_LARGE') ? 413 : 500,
        headers: {},
        body: Buffer.alloc(0),
      }
    }
  })
  const rejected = pair.client.send(muxRequest({ body: Buffer.alloc(5 * MIB) }))
  await pair.flush()
  const small = pair.client.send(muxRequest({ body: Buffer.alloc(999) }))
  await pair.flush()

  assert.equal((await rejected).status, 413)
  assert.equal((await small).body.length, 999)
  assert.ok(sentBytes(pair) < 70_000, `${sentBytes(pair)} bytes were sent`)
})

test('credit for discarded bodies is returned, so rejections do not exhaust the connection window', async () => {
  const pair = await connect(async (request) =>
    request.path === '/read'
      ? countBodyBytes(request)
      : { status: 413, headers: {}, body: Buffer.alloc(0) },
  )
  for (let calls = 0; calls < 100; calls += 1) {
    const rejected = pair.client.send(muxRequest({ body: Buffer.alloc(100_000) }))
    await pair.flush()
    assert.equal((await rejected).status, 413)
  }
  const read = pair.client.send(muxRequest({ path: '/read', body: Buffer.alloc(100_000) }))
  await pair.flush()

  assert.equal(pair.client.isBusy(), false, 'the whole body must receive credit')
  assert.equal((await read).body.toString(), '100000')
})

test('A4: a server that shuts down finishes the responses that it has started', async () => {
  const pair = await connect(async () => okResponse(Buffer.alloc(2 * MIB)))
  pair.toClient.highWaterMark = 65_536
  const sent = pair.client.send(muxRequest())
  await pair.tick()
  await pair.tick()

  pair.server.shutdown()
  await pair.flush()

  assert.equal((await sent).body.length, 2 * MIB)
  assert.ok(pair.server.connection.isClosed)
})

test('C2, B2: retracted calls with large bodies leak no state or credit', async () => {
  let seen = 0
  const pair = await connect((request) => {
    seen += 1
    return countBodyBytes(request)
  })
  for (let calls = 0; calls < 100; calls += 1) {
    const controller = new AbortController()
    const sent = pair.client.send(
      muxRequest({ body: Buffer.alloc(60_000), signal: controller.signal }),
    )
    controller.abort(new Error('enough'))
    await assert.rejects(sent, (error) => isHoldfastError(error, 'HF_CALL_NOT_SENT'))
  }
  const sent = pair.client.send(muxRequest({ body: Buffer.alloc(2 * MIB) }))
  await pair.flush()

  assert.deepEqual([(await sent).body.toString(), seen], [String(2 * MIB), 1])
})

test('C4: a completed response releases its memory and its abort listener', async () => {
  const pair = await connect(async () => okResponse(Buffer.alloc(600_000)))
  const { signal } = new AbortController()
  for (let calls = 0; calls < 130; calls += 1) {
    const sent = pair.client.send(muxRequest({ signal }))
    await pair.flush()
    assert.equal((await sent).body.length, 600_000)
  }
  assert.equal(getEventListeners(signal, 'abort').length, 0)
})

test('a small call completes while large bodies are in flight in both directions', async () => {
  const pair = await connect(async ({ path, readBody }) => {
    const body = await readBody(10 * MIB)
    return okResponse(path === '/small' ? Buffer.from('1') : body)
  })
  pair.toServer.highWaterMark = 65_536
  const order: string[] = []
  const mark = (name: string) => () => void order.push(name)
  const large = pair.client.send(muxRequest({ body: Buffer.alloc(4 * MIB) })).then(mark('large'))
  const small = pair.client.send(muxRequest({ path: '/small' })).then(mark('small'))
  await pair.flush()
  await Promise.all([large, small])

  assert.deepEqual(order, ['small', 'large'])
})

test('the server stops reading from a client that does not read, and bounds its write buffer', async () => {
  const pair = await connect(async () => okResponse(Buffer.alloc(200_000)))
  pair.toClient.highWaterMark = 0
  pair.toServer.isPaused = true
  const sent = Array.from({ length: 200 }, () => pair.client.send(muxRequest()))
  await pair.flush()
  const bufferedBytes = pair.toClient.pendingBytes + pair.server.connection.writer.bufferedBytes

  assert.ok(bufferedBytes < 2 * MIB, `${bufferedBytes} bytes are buffered`)
  assert.ok(pair.toClient.isPaused, 'the server must stop reading')
  pair.toClient.highWaterMark = Infinity
  pair.toServer.isPaused = false
  await pair.flush()
  const lengths = (await Promise.all(sent)).map((each) => each.body.length)
  assert.deepEqual(new Set(lengths), new Set([200_000]))
})

test('S3: a read that is still pending when the response is sent is rejected', async () => {
  let readError: unknown
  const pair = await connect(async ({ readBody }) => {
    Promise.resolve(readBody(10 * MIB)).catch((error: unknown) => (readError = error))
    return okResponse(Buffer.from('enough'))
  })

  const { body } = await sendAndWait(pair, muxRequest({ body: Buffer.alloc(5 * MIB) }))

  assert.equal(body.toString(), 'enough')
  assert.ok(
    isHoldfastError(readError, 'HF_REQUEST_MALFORMED') && /ended after/.test(readError.detail),
  )
})

test('a pending read is rejected when the client cancels the call', async () => {
  const seen: unknown[] = []
  const pair = await connect(async ({ readBody }) => {
    await Promise.resolve(readBody(10 * MIB)).catch((error: unknown) => seen.push(error))
    return okResponse(Buffer.alloc(0))
  })
  const controller = new AbortController()
  pair.toServer.highWaterMark = 0
  const sent = pair.client.send(
    muxRequest({ body: Buffer.alloc(5 * MIB), signal: controller.signal }),
  )
  const lost = assert.rejects(sent)
  await pair.tick()
  controller.abort(new Error('enough'))
  await pair.flush()
  await lost

  assert.ok(isHoldfastError(seen[0], 'HF_REQUEST_MALFORMED'), String(seen[0]))
})

const singleByteCases: readonly (readonly [string, (index: number) => Buffer])[] = [
  [
    'from one body',
    (index) =>
      index === 0 ? encodeFrame(2, 1, encodeMessage('POST\n/', 'x')) : encodeFrame(4, 1, 'x'),
  ],
  ['from separate bodies', (index) => encodeFrame(0x82, index + 1, encodeMessage('POST\n/', 'x'))],
]
for (const [name, buildFrame] of singleByteCases) {
  test(`A3: 2,000 bytes ${name} do not pin the 122 MB of padding between them`, async () => {
    const { server } = await connect(() => new Promise(() => undefined))
    const padding = Buffer.concat([
      encodeFrame(0, 0, Buffer.alloc(32_000)),
      encodeFrame(0, 0, Buffer.alloc(32_000)),
    ])
    const chunks = Array.from({ length: 2_000 }, (_, index) => {
      const chunk = Buffer.concat([buildFrame(index), padding])
      server.connection.receive(chunk)
      return new WeakRef(chunk.buffer)
    })

    // The target of a new WeakRef stays alive until the end of the current event-loop iteration.
    await new Promise(setImmediate)
    collectGarbage()

    const retained = chunks.filter((each) => each.deref() !== undefined).length
    assert.ok(retained <= 520, `${retained} of 2000 chunks are retained`)
    assert.ok(server.isBusy())
  })
}

function collectGarbage(): void {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
}
