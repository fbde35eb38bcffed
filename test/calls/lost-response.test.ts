/**
 * Tests the failure in which the callee commits but its response never arrives.
 *
 * The failure must cause damage without an edge and none with one. The real handler and its SQL run
 * behind a network that drops the first response after the transaction has committed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../../src/calls/client/client.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import type { World } from '../../src/core/base/world/world.ts'
import { ManualNetwork } from '../support/manual-world.ts'
import { pay } from '../support/payments.ts'
import { charge, paymentsShop } from '../support/payments-shop.ts'
import type { TestServer } from '../support/test-server.ts'
import type { Call } from '../../src/calls/model/call.ts'

const ORIGIN = 'http://payments:1'

/** Starts the payments service behind a network that drops the first response. */
async function startWithResponseLoss(): Promise<{
  readonly shop: TestServer
  readonly call: Call
  readonly network: ManualNetwork
}> {
  const shop = await paymentsShop()
  const network = new ManualNetwork()
  let responses = 0
  await network.listen({ host: 'payments', port: 1 }, async (request) => {
    const response = await shop.handle(request)
    responses += 1
    if (responses > 1) return response
    throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'the response was lost' })
  })
  // A random value of 0 makes every backoff 0 ms, so the tests do not wait.
  const random = { float: () => 0, bytes: (length: number) => nodeRandom.bytes(length) }
  const world: World = { clock: nodeClock, timers: nodeTimers, random, network }
  return { shop, network, call: createClient({ world, resolve: () => ORIGIN }) }
}

test('without an edge, a retry after a lost response charges the card twice', async () => {
  const { shop, network } = await startWithResponseLoss()
  const send = (key: string): ReturnType<ManualNetwork['send']> =>
    network.send(ORIGIN, {
      method: 'POST',
      path: '/payments/pay',
      headers: { 'content-type': 'application/json', 'idempotency-key': key },
      body: new TextEncoder().encode(JSON.stringify(charge)),
      signal: new AbortController().signal,
      responseBytesMax: 1_000,
    })

  await assert.rejects(send('try-1'))
  await send('try-2')

  assert.equal(await shop.queryNumber('select count(*) from charge'), 2)
})

test('over an edge, a lost response does not charge the card twice, and the caller gets the result', async () => {
  const { shop, call } = await startWithResponseLoss()

  const response = await call.outcome(pay.authorize, charge)

  assert.deepEqual(response, { kind: 'ok', value: { authId: 'a1' }, degraded: false })
  assert.equal(await shop.queryNumber('select count(*) from charge'), 1)
  const replays = shop.telemetry.map((each) => each.type === 'request.completed' && each.replayed)
  assert.deepEqual(replays, [false, true])
})

test('over an edge, a retry after a lost refusal returns the same refusal', async () => {
  const { shop, call } = await startWithResponseLoss()

  const response = await call.outcome(pay.authorize, { orderId: 'o1', cents: 100_001 })

  assert.deepEqual(response, {
    kind: 'refused',
    refusal: { code: 'declined', data: { reason: 'over the limit' } },
  })
  assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
})

test('over an edge, a command without an idempotency key is not retried and has an unknown outcome', async () => {
  const { shop, call } = await startWithResponseLoss()

  const response = await call.outcome(pay.ping, {})

  assert.equal(response.kind, 'unknown')
  assert.equal(await shop.queryNumber('select count(*) from ping'), 1)
})
