/**
 * Tests a service that is mounted in the application's own server, behind middleware that
 * intercepts writes to the socket.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { nodeListener } from '../../src/core/http/node/mount.ts'

test('a large response completes behind middleware that never calls write callbacks, such as `compression`', async () => {
  const body = new Uint8Array(100_000)
  const serve = nodeListener(async () => ({ status: 200, headers: {}, body }))
  const server = createServer((request, response) => {
    const buffered: Uint8Array[] = []
    const end = response.end.bind(response)
    response.write = (chunk: Uint8Array) => buffered.push(chunk) > 0
    response.end = (chunk?: unknown) =>
      end(Buffer.concat(chunk instanceof Uint8Array ? [...buffered, chunk] : buffered))
    serve(request, response)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo

  const received = await fetch(`http://127.0.0.1:${port}`)
  const read = await received.arrayBuffer().finally(() => server.close())

  assert.equal(read.byteLength, body.byteLength)
})
