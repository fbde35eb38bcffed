/**
 * Tests that frames are read in batches, so that both sides can work in parallel, and that batching
 * loses no frame. Each test sends many calls in one chunk and advances one event-loop iteration at
 * a time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireHandler } from '../../base/world/index.ts'
import { MuxPair, muxRequest } from '../../../../../test/support/mux-pair.ts'

const CALLS = 40

/** Creates a handler that responds immediately and counts its requests. */
function createCountingHandler(): { readonly handle: WireHandler; readonly started: () => number } {
  let started = 0
  const handle: WireHandler = async () => {
    started += 1
    return { status: 200, headers: {}, body: new Uint8Array() }
  }
  return { handle, started: () => started }
}

async function startCalls(
  handle: WireHandler,
): Promise<{ readonly pair: MuxPair; readonly sent: readonly Promise<unknown>[] }> {
  const pair = new MuxPair(handle)
  await pair.flush()
  return { pair, sent: Array.from({ length: CALLS }, () => pair.client.send(muxRequest())) }
}

test('a large chunk is processed 16 requests at a time, with a flush after each batch', async () => {
  const { handle, started } = createCountingHandler()
  const { pair, sent } = await startCalls(handle)
  const writesBefore = pair.toClient.log.length

  await pair.tick()
  const first = started()
  await pair.tick()
  const second = started()
  const writes = pair.toClient.log.length - writesBefore
  await pair.flush()

  assert.deepEqual([first, second, writes], [16, 32, 2])
  assert.equal((await Promise.all(sent)).length, CALLS)
})

test('responses received before a disconnect are delivered even if their batch had not been parsed', async () => {
  const { handle } = createCountingHandler()
  const { pair, sent } = await startCalls(handle)
  // The client does not read until the server has sent every response.
  pair.toServer.isPaused = true
  await pair.flush()

  pair.client.connection.receive(Buffer.concat(pair.toClient.pending.splice(0)))
  pair.client.connection.onDisconnect('reset')

  assert.equal((await Promise.all(sent)).length, CALLS)
})

test('a new chunk is parsed after the remainder of the previous chunk', async () => {
  const { handle, started } = createCountingHandler()
  const { pair, sent } = await startCalls(handle)
  await pair.tick()
  const before = started()

  const last = pair.client.send(muxRequest())
  await pair.tick()
  const afterSecondChunk = started()
  await pair.flush()
  await Promise.all([...sent, last])

  assert.deepEqual([before, started()], [16, CALLS + 1])
  assert.ok(
    afterSecondChunk > 32,
    `${afterSecondChunk} requests had started when the second chunk arrived`,
  )
})
