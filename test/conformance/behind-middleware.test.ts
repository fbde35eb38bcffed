/**
 * Services in a server of the user's own, behind a middleware that stands between them and the socket.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { nodeListener } from '../../packages/holdfast/src/adapters/http/mount.ts'

test('a long answer ends where nobody tells when something was written, as behind `compression`', async () => {
  const body = new Uint8Array(100_000)
  const serve = nodeListener(async () => ({ status: 200, headers: {}, body }))
  const server = createServer((request, response) => {
    const held: Uint8Array[] = []
    const end = response.end.bind(response)
    response.write = (chunk: Uint8Array) => held.push(chunk) > 0
    response.end = (chunk?: unknown) =>
      end(Buffer.concat(chunk instanceof Uint8Array ? [...held, chunk] : held))
    serve(request, response)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo

  const answer = await fetch(`http://127.0.0.1:${port}`, { signal: AbortSignal.timeout(5_000) })
  const read = await answer.arrayBuffer().finally(() => server.close())

  assert.equal(read.byteLength, body.byteLength)
})
