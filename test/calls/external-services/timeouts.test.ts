/** A call to an external service can use its whole deadline, to connect and to wait for the response. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { edge } from 'holdfast/services'
import { createClient } from '../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { api, apiEdge, recordingClient } from '../../support/external-service.ts'
import { json } from '../../support/scripted-server.ts'

/** A provider that takes `delaysMs[n]` for request number `n`, and the last delay after that. */
async function provider(...delaysMs: readonly number[]) {
  const client: Awaited<ReturnType<typeof recordingClient>> = await recordingClient(
    ['api'],
    async (request) => {
      const delayMs = delaysMs[client.sent.length - 1] ?? delaysMs.at(-1) ?? 0
      await new Promise<void>((resolve) => void client.world.timers.after(delayMs, resolve))
      return json(200, { id: 'ch_1' })(request)
    },
  )
  return client
}

test('a response after 90% of the deadline succeeds with one request', async () => {
  const { outcome, sent } = await provider(4_500)

  assert.equal((await outcome(apiEdge.charge, {})).kind, 'ok')
  assert.equal((await outcome(apiEdge.read, {})).kind, 'ok')
  assert.equal((await outcome(apiEdge.unkeyed, {})).kind, 'ok')
  assert.equal(sent.length, 3)
})

test('slow successes do not open the circuit breaker', async () => {
  const { call, outcome, world } = await provider(4_900)

  await world.run(Promise.all(Array.from({ length: 25 }, () => call.outcome(apiEdge.read, {}))))

  assert.equal((await outcome(apiEdge.read, {})).kind, 'ok')
})

test('firstAttemptTimeout retries a lost response, and does not cut off a command without a key', async () => {
  const eager = edge(api, { only: 'all', deadline: '5s', firstAttemptTimeout: '1s' })
  const [keyed, unkeyed] = [await provider(60_000, 3_500), await provider(4_500)]

  assert.equal((await keyed.outcome(eager.charge, {})).kind, 'ok')
  assert.equal((await unkeyed.outcome(eager.unkeyed, {})).kind, 'ok')
  assert.deepEqual([keyed.sent.length, unkeyed.sent.length], [2, 1])
})

test('a firstAttemptTimeout that no call can reach is rejected', () => {
  const options = { deadline: '5s', firstAttemptTimeout: '1s' } as const

  assert.throws(() => edge(api, { ...options, only: ['unkeyed'] }), /firstAttemptTimeout/)
  assert.throws(() => edge(api, { ...options, only: 'all', deadline: '1s' }), /firstAttemptTimeout/)
})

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
