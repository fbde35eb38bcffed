import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WireResponse } from '../../../../holdfast/src/world/index.ts'
import { adaptNodeListener, type NodeListener } from './listener.ts'

/** Posts a body of three bytes. */
async function post(
  listener: NodeListener,
  signal: AbortSignal = new AbortController().signal,
): Promise<WireResponse & { readonly text: string }> {
  const result = await adaptNodeListener(listener)({
    method: 'POST',
    path: '/',
    headers: {},
    readBody: () => new Uint8Array([1, 2, 3]),
    signal,
  })
  return { ...result, text: new TextDecoder().decode(result.body) }
}

test('headers from both `setHeader` and `writeHead` are returned', async () => {
  const early = await post((_, response) => {
    response.setHeader('Set-Cookie', ['a=1', 'b=2'])
    response.end('done')
  })
  const late = await post((_, response) => {
    response.writeHead(201, { Location: '/orders/1' }).end('done')
  })

  assert.deepEqual(early.headers, { 'set-cookie': 'a=1, b=2' })
  assert.deepEqual([late.status, late.headers], [201, { location: '/orders/1' }])
})

test('a chunked response body is returned without chunk framing', async () => {
  const { text } = await post((_, response) => {
    response.writeHead(200, { 'Transfer-Encoding': 'chunked' })
    response.write('one ')
    response.end('two')
  })

  assert.equal(text, 'one two')
})

test('the request and response close once after the response ends, whether or not the body was read', async () => {
  for (const readsBody of [true, false]) {
    const seen: string[] = []
    await post((request, response) => {
      request.on('close', () => seen.push('request'))
      response.on('close', () => seen.push(`response ${response.writableFinished}`))
      if (readsBody) request.resume()
      response.end()
    })
    await new Promise(setImmediate)

    assert.deepEqual(seen.toSorted(), ['request', 'response true'])
  }
})

test('the request and response close once if the caller disconnects before the response', async () => {
  const seen: string[] = []
  const caller = new AbortController()
  await post((request, response) => {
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

test('a streamed response that is never ended completes when the caller disconnects', async () => {
  const seen: string[] = []
  const caller = new AbortController()
  await post((request, response) => {
    request.on('close', () => seen.push('request'))
    response.on('close', () => seen.push(`response ${response.writableFinished}`))
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
    response.write('data: 1\n\n')
    caller.abort()
  }, caller.signal)
  await new Promise(setImmediate)

  assert.deepEqual(seen, ['request', 'response false'])
})

test('a streamed response that starts after the caller has disconnected also completes', async () => {
  const caller = new AbortController()
  const { status } = await post(async (_, response) => {
    caller.abort()
    await Promise.resolve()
    response.writeHead(200, { 'Content-Type': 'text/event-stream' })
  }, caller.signal)

  assert.equal(status, 502)
})
