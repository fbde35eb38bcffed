import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireResponse } from '../../../../holdfast/src/world/index.ts'
import { listenerHandler, type NodeListener } from './listener.ts'

/** Posts a body of three bytes. */
async function asked(
  listener: NodeListener,
  signal: AbortSignal = new AbortController().signal,
): Promise<WireResponse & { readonly text: string }> {
  const answer = await listenerHandler(listener)({
    method: 'POST',
    path: '/',
    headers: {},
    readBody: () => new Uint8Array([1, 2, 3]),
    signal,
  })
  return { ...answer, text: new TextDecoder().decode(answer.body) }
}

test('headers arrive wherever they were given', async () => {
  const early = await asked((_, response) => {
    response.setHeader('Set-Cookie', ['a=1', 'b=2'])
    response.end('done')
  })
  const late = await asked((_, response) => {
    response.writeHead(201, { Location: '/orders/1' }).end('done')
  })

  assert.deepEqual(early.headers, { 'set-cookie': 'a=1, b=2' })
  assert.deepEqual([late.status, late.headers], [201, { location: '/orders/1' }])
})

test('the body is what was written, also if it should have gone in chunks', async () => {
  const { text } = await asked((_, response) => {
    response.writeHead(200, { 'Transfer-Encoding': 'chunked' })
    response.write('one ')
    response.end('two')
  })

  assert.equal(text, 'one two')
})

test('request and response close after the answer, once, whether or not the body was read', async () => {
  for (const reads of [true, false]) {
    const seen: string[] = []
    await asked((request, response) => {
      request.on('close', () => seen.push('request'))
      response.on('close', () => seen.push(`response ${response.writableFinished}`))
      if (reads) request.resume()
      response.end()
    })
    await new Promise(setImmediate)

    assert.deepEqual(seen.toSorted(), ['request', 'response true'])
  }
})

test('they close once, too, if the caller leaves before the answer', async () => {
  const seen: string[] = []
  const caller = new AbortController()
  await asked((request, response) => {
    request.on('close', () => seen.push('request'))
    response.on('close', () => {
      seen.push(`response ${response.writableFinished}`)
      response.end()
    })
    caller.abort()
  }, caller.signal)
  await new Promise(setImmediate)

  assert.deepEqual(seen, ['request', 'response false'])
})

test('a stream that stops when its reader leaves is over, though nobody ends it', async () => {
  const seen: string[] = []
  const caller = new AbortController()
  await asked((request, response) => {
    request.on('close', () => seen.push('request'))
    response.on('close', () => seen.push(`response ${response.writableFinished}`))
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
    response.write('data: 1\n\n')
    caller.abort()
  }, caller.signal)
  await new Promise(setImmediate)

  assert.deepEqual(seen, ['request', 'response false'])
})

test('so is one that begins only after its reader has left', async () => {
  const caller = new AbortController()
  const { status } = await asked(async (_, response) => {
    caller.abort()
    await Promise.resolve()
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
  }, caller.signal)

  assert.equal(status, 502)
})
