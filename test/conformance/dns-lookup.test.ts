/**
 * Tests that concurrent HTTP calls to a host name that has not been resolved yet share one DNS
 * lookup.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { mock, test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { payments } from '../support/payments.ts'

test('fifty concurrent calls to an unresolved host name cause one lookup', async () => {
  const server = createServer((_, response) => {
    response.setHeader('content-type', 'application/json').end('{"cents":5}')
  }).listen(0)
  await once(server, 'listening')
  const address = server.address()
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0
  const lookups = mock.method(dns, 'lookup')
  syncBuiltinESMExports()
  const network = httpNetwork()
  const call = createClient({
    world: nodeWorld(network),
    resolve: () => `http://localhost:${port}`,
    external: ['payments'],
  })
  const paymentsEdge = edge(payments, { only: 'all', deadline: '5s', concurrency: 100 })

  const calls = Array.from({ length: 50 }, async () => call(paymentsEdge.balance, { account: 'a' }))
  const responses = await Promise.all(calls)

  lookups.mock.restore()
  syncBuiltinESMExports()
  await network.close()
  server.close()
  assert.deepEqual(new Set(responses.map(({ cents }) => cents)), new Set([5]))
  assert.equal(lookups.mock.callCount(), 1)
})
