/**
 * A connection to an external service was given up after one second, whatever the edge's deadline.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { edge } from 'holdfast/services'
import { createClient } from '../../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../../src/core/base/world/node.ts'
import { api } from '../../../support/external-service.ts'

test('only the deadline ends a TLS handshake that does not complete', async (t) => {
  const server = createServer((socket) =>
    socket
      .on('error', () => {})
      .resume()
      .unref(),
  )
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  const network = httpNetwork()
  t.after(async () => {
    await network.close()
    server.close()
  })
  const resolve = (): string => `https://127.0.0.1:${Object(server.address()).port}`
  const call = createClient({ world: nodeWorld(network), resolve, external: ['api'] })
  const { read } = edge(api, {
    only: ['read'],
    deadline: '2500ms',
    ops: { read: { retry: { maxAttempts: 1 } } },
  })

  const outcome = await call.outcome(read, {})

  assert.ok(outcome.kind === 'failed')
  assert.equal(outcome.error.code, 'HF_CALL_TIMEOUT')
})
