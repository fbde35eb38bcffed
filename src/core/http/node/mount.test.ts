import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchHandler } from './mount.ts'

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
