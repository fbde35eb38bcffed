import assert from 'node:assert/strict'
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { fetchHandler, NodeRequest } from './mount.ts'

test('body-reads-end-with-response: a read that is still pending when a fetch handler responds is rejected', async () => {
  const reads: Promise<unknown>[] = []
  const respondEarly = fetchHandler(async ({ readBody }) => {
    reads.push(Promise.resolve(readBody(9)).catch((error: unknown) => error))
    return { status: 504, headers: {}, body: new Uint8Array() }
  })
  const endless = { method: 'POST', body: new ReadableStream(), duplex: 'half' } as const

  const { status } = await respondEarly(new Request('http://any/', endless))

  assert.equal(status, 504)
  assert.match(String(await reads[0]), /the body ended after 0 bytes/)
})

test('a body that has arrived in several chunks before it is read is returned whole', async () => {
  const message = new IncomingMessage(new Socket())
  for (const chunk of ['12', '34', '56', null]) message.push(chunk)
  message.complete = true

  const body = await new NodeRequest(message, new ServerResponse(message)).readBody(9)

  assert.equal(Buffer.from(body).toString(), '123456')
})
