/**
 * Tests that a handler can read a small request body synchronously, without a promise or an event
 * listener.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { HOST } from '../support/raw-socket.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'

const http = httpNetwork()
after(() => http.close())

test('a small body is available as soon as the handler starts', async () => {
  const bodies: unknown[] = []
  const listener = await http.listen({ host: HOST, port: 0 }, async ({ readBody }) => {
    const body = readBody(1_000)
    bodies.push(body)
    return { status: 200, headers: {}, body: await body }
  })

  for (const text of ['{"n":1}', '{"n":2}']) {
    const { body } = await http.send(listener.origin, outgoingRequest({ body: Buffer.from(text) }))
    assert.equal(Buffer.from(body).toString(), text)
  }

  await listener.close()
  assert.ok(bodies.every((body) => body instanceof Uint8Array))
})
