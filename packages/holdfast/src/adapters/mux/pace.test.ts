/**
 * Goal: both ends of a session work at the same time, and no frame is lost for it. Method: many calls in
 * one chunk, moved turn by turn.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireHandler } from '../../world/index.ts'
import { SessionPair, sessionRequest } from '../../../../../test/support/session-pair.ts'

const CALLS = 40

/** Answers at once, and counts whom. */
function counting(): { readonly handle: WireHandler; readonly begun: () => number } {
  let begun = 0
  const handle: WireHandler = async () => {
    begun += 1
    return { status: 200, headers: {}, body: new Uint8Array() }
  }
  return { handle, begun: () => begun }
}

async function withCalls(
  handle: WireHandler,
): Promise<{ readonly pair: SessionPair; readonly sent: readonly Promise<unknown>[] }> {
  const pair = new SessionPair(handle)
  await pair.move()
  return { pair, sent: Array.from({ length: CALLS }, () => pair.calling.send(sessionRequest())) }
}

test('of a long chunk 16 requests begin at once, and their answers leave before the next begin', async () => {
  const { handle, begun } = counting()
  const { pair, sent } = await withCalls(handle)
  const answeredBefore = pair.toCaller.log.length

  await pair.turn()
  const first = begun()
  await pair.turn()
  const second = begun()
  const writes = pair.toCaller.log.length - answeredBefore
  await pair.move()

  assert.deepEqual([first, second, writes], [16, 32, 2])
  assert.equal((await Promise.all(sent)).length, CALLS)
})

test('an answer that came before the connection was lost is one, whether its turn had come or not', async () => {
  const { handle } = counting()
  const { pair, sent } = await withCalls(handle)
  // The caller does not listen until all is answered.
  pair.toCallee.isPaused = true
  await pair.move()

  pair.calling.link.receive(Buffer.concat(pair.toCaller.waiting.splice(0)))
  pair.calling.link.lost('reset')

  assert.equal((await Promise.all(sent)).length, CALLS)
})

test('what comes while the end of a chunk is unread is read behind it', async () => {
  const { handle, begun } = counting()
  const { pair, sent } = await withCalls(handle)
  await pair.turn()
  const before = begun()

  const last = pair.calling.send(sessionRequest())
  await pair.turn()
  const atOnce = begun()
  await pair.move()
  await Promise.all([...sent, last])

  assert.deepEqual([before, begun()], [16, CALLS + 1])
  assert.ok(atOnce > 32, `${atOnce} began when the second chunk came`)
})
