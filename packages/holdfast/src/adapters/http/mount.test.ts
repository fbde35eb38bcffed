import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchHandler } from './mount.ts'

test('M3: what still reads a body when a fetch handler has answered is told that none comes', async () => {
  const reading: Promise<unknown>[] = []
  const hasty = fetchHandler(async ({ readBody }) => {
    reading.push(Promise.resolve(readBody(9)).catch((error: unknown) => error))
    return { status: 504, headers: {}, body: new Uint8Array() }
  })
  const endless = { method: 'POST', body: new ReadableStream(), duplex: 'half' } as const

  const { status } = await hasty(new Request('http://any/', endless))

  assert.equal(status, 504)
  assert.match(String(await reading[0]), /the body ended after 0 bytes/)
})
