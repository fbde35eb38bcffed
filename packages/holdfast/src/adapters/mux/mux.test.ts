/**
 * Tests both sides of a mux connection in memory, with a focus on the outcome that each call
 * reports.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import type { WireHandler, WireResponse } from '../../base/world/index.ts'
import { MuxPair, muxRequest } from '../../../../../test/support/mux-pair.ts'

const echo: WireHandler = async ({ readBody }) => okResponse(await readBody(10_000_000))

function okResponse(body: Uint8Array): WireResponse {
  return { status: 200, headers: { 'content-type': 'application/json' }, body }
}

/** Creates a handler that blocks until `release` is called. */
function createBlockingHandler(): {
  readonly handle: WireHandler
  readonly signals: AbortSignal[]
  readonly release: () => void
} {
  const { promise, resolve } = Promise.withResolvers<void>()
  const signals: AbortSignal[] = []
  const handle: WireHandler = async ({ signal }) => {
    signals.push(signal)
    await promise
    return okResponse(Buffer.from('"late"'))
  }
  return { handle, signals, release: resolve }
}

async function expectFailure(sent: Promise<unknown>): Promise<HoldfastError> {
  const error = await sent.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  assert.ok(isHoldfastError(error), String(error))
  return error
}

/** Returns a client and server that have exchanged their settings. */
async function connect(handle: WireHandler, chunkBytes = Infinity): Promise<MuxPair> {
  const pair = new MuxPair(handle, { chunkBytes })
  await pair.flush()
  return pair
}

for (const pieceBytes of [1, 7, Infinity]) {
  test(`a request and its response arrive intact in chunks of ${pieceBytes} bytes`, async () => {
    const pair = await connect(async ({ method, path, headers, readBody }) => {
      const body = (await readBody(100)).toString()
      return okResponse(
        Buffer.from(JSON.stringify({ method, path, mine: headers['x-mine'], body })),
      )
    }, pieceBytes)

    const sent = pair.client.send(muxRequest())
    await pair.flush()

    const { status, headers, body } = await sent
    assert.deepEqual([status, headers], [200, { 'content-type': 'application/json' }])
    assert.deepEqual(JSON.parse(body.toString()), {
      method: 'POST',
      path: '/payments/authorize',
      mine: 'a b',
      body: '{"cents":5}',
    })
  })
}

test('C1: on disconnect, a buffered request fails as not sent and a flushed request fails as lost', async () => {
  const { handle } = createBlockingHandler()
  const pair = await connect(handle)
  const lost = expectFailure(pair.client.send(muxRequest()))
  await pair.flush()
  const notSent = expectFailure(pair.client.send(muxRequest()))

  pair.client.connection.onDisconnect('reset')

  assert.deepEqual([(await notSent).code, (await notSent).effect], ['HF_CALL_NOT_SENT', 'none'])
  assert.deepEqual([(await lost).code, (await lost).effect], ['HF_CONNECTION_LOST', 'unknown'])
})

test('C1: under backpressure, calls stay buffered and can be retracted', async () => {
  let seen = 0
  const pair = await connect(async () => {
    seen += 1
    return okResponse(Buffer.from('1'))
  })
  pair.toServer.highWaterMark = 0
  const first = pair.client.send(muxRequest())
  pair.toClient.isPaused = true
  await pair.flush()
  const controller = new AbortController()
  // Write more than one slab, so that the retracted frame is in a full slab.
  const waiting = expectFailure(pair.client.send(muxRequest({ signal: controller.signal })))
  const body = Buffer.alloc(60_000)
  const others = [1, 2, 3].map(() => pair.client.send(muxRequest({ body })))
  await pair.flush()
  controller.abort(new Error('enough'))

  assert.equal((await waiting).code, 'HF_CALL_NOT_SENT')
  pair.toServer.highWaterMark = Infinity
  pair.toClient.isPaused = false
  await pair.flush()
  await Promise.all([first, ...others])
  assert.equal(seen, 4)
})

test('C2: a call that is canceled before the flush never reaches the server', async () => {
  let seen = 0
  const pair = await connect(async () => {
    seen += 1
    return okResponse(Buffer.from('1'))
  })
  const controller = new AbortController()
  const sent = expectFailure(pair.client.send(muxRequest({ signal: controller.signal })))

  controller.abort(new Error('enough'))
  await pair.flush()

  assert.equal((await sent).code, 'HF_CALL_NOT_SENT')
  assert.equal(seen, 0)
})

test("C2, A5: canceling a sent call aborts only its own handler's signal", async () => {
  const { handle, signals, release } = createBlockingHandler()
  const pair = await connect(handle)
  const controller = new AbortController()
  const canceled = expectFailure(pair.client.send(muxRequest({ signal: controller.signal })))
  const surviving = pair.client.send(muxRequest())
  await pair.flush()

  controller.abort(new Error('enough'))
  await pair.flush()

  assert.deepEqual(
    signals.map((each) => each.aborted),
    [true, false],
  )
  assert.equal((await canceled).effect, 'unknown')
  release()
  await pair.flush()
  assert.equal((await surviving).body.toString(), '"late"')
})

test("C3: calls above the server's stream limit fail immediately as not sent", async () => {
  const { handle, release } = createBlockingHandler()
  const pair = await connect(handle)
  const open = Array.from({ length: 16_384 }, () => pair.client.send(muxRequest()))

  const rejected = await expectFailure(pair.client.send(muxRequest()))

  assert.deepEqual(
    [rejected.code, /limit of 16384 concurrent calls/.test(rejected.message)],
    ['HF_CALL_NOT_SENT', true],
  )
  release()
  await pair.flush()
  await Promise.all(open)
})

test('C4: an oversized response fails its call, and the connection stays usable', async () => {
  const pair = await connect(async () => okResponse(Buffer.alloc(300_000)))
  const long = expectFailure(pair.client.send(muxRequest({ responseBytesMax: 299_999 })))
  const fits = pair.client.send(muxRequest({ responseBytesMax: 300_000 }))
  await pair.flush()

  assert.match((await long).message, /299999 bytes/)
  assert.equal((await fits).body.length, 300_000)
})

test('a header that contains a line break is not sent', async () => {
  const pair = await connect(echo)
  const headers = { 'x-mine': 'a\nBsomething' }

  const rejected = await expectFailure(pair.client.send(muxRequest({ headers })))

  assert.equal(rejected.code, 'HF_CALL_NOT_SENT')
})

test('A4: a server that shuts down completes open calls and does not process later ones', async () => {
  const { handle, signals, release } = createBlockingHandler()
  const pair = await connect(handle)
  const started = pair.client.send(muxRequest())
  await pair.flush()

  pair.server.shutdown()
  // The client has not received GOAWAY yet, so this request races with it.
  const racing = expectFailure(pair.client.send(muxRequest()))
  await pair.flush()
  release()
  await pair.flush()

  assert.equal((await started).body.toString(), '"late"')
  assert.deepEqual([(await racing).code, (await racing).effect], ['HF_CALL_NOT_SENT', 'none'])
  assert.equal(signals.length, 1)
  assert.ok(
    pair.toClient.isEnded && pair.client.connection.isClosed && pair.server.connection.isClosed,
  )
})

test('A5: a disconnect aborts the signals of all handlers', async () => {
  const { handle, signals } = createBlockingHandler()
  const pair = await connect(handle)
  const sent = [1, 2].map(() => expectFailure(pair.client.send(muxRequest())))
  await pair.flush()

  pair.server.connection.onDisconnect('reset')
  pair.client.connection.onDisconnect('reset')

  assert.deepEqual(
    signals.map((each) => each.aborted),
    [true, true],
  )
  await Promise.all(sent)
})

test('a handler that rejects fails only its own call', async () => {
  const pair = await connect(async ({ path }) => {
    if (path === '/bad') throw new Error('bug')
    return okResponse(Buffer.from('1'))
  })

  const bad = expectFailure(pair.client.send(muxRequest({ path: '/bad' })))
  const good = pair.client.send(muxRequest())
  await pair.flush()

  assert.deepEqual([(await bad).code, (await good).status], ['HF_CONNECTION_LOST', 200])
})

test('L1: a waiting client pings a silent server and disconnects if there is no response', async () => {
  const { handle } = createBlockingHandler()
  const pair = await connect(handle)
  const sent = expectFailure(pair.client.send(muxRequest()))
  await pair.flush()

  await pair.world.advance(10_000)
  await pair.flush()
  await pair.world.advance(10_000)
  await pair.flush()
  assert.equal(
    pair.client.connection.isClosed,
    false,
    'the connection must stay open while the server responds to pings',
  )
  pair.blackHole()
  await pair.world.advance(12_000)
  await pair.flush()
  await pair.world.advance(6_000)

  assert.match((await sent).message, /no data received/)
  assert.equal((await sent).effect, 'unknown')
})

test('L1: canceling a call while the server is silent triggers an immediate ping', async () => {
  const { handle } = createBlockingHandler()
  const pair = await connect(handle)
  const controller = new AbortController()
  const canceled = expectFailure(pair.client.send(muxRequest({ signal: controller.signal })))
  const waiting = expectFailure(pair.client.send(muxRequest()))
  await pair.flush()
  pair.blackHole()

  controller.abort(new Error('late'))
  await pair.world.advance(6_500)

  await canceled
  assert.equal((await waiting).code, 'HF_CONNECTION_LOST')
})

test('L3: an idle connection runs no timer and does not keep the process alive', async () => {
  const pair = await connect(echo)
  const sent = pair.client.send(muxRequest())
  await pair.flush()
  await sent
  const { isReferenced } = pair.toServer

  await pair.world.advance(2_000)

  assert.deepEqual([isReferenced, pair.world.timersPending], [false, 0])
})
