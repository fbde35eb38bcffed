/**
 * Tests that credentials reach an external service without replacing the headers that Holdfast
 * sets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '../client/client.ts'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { pay } from '../../../test/support/payments.ts'
import { json, neverRespond } from '../../../test/support/scripted-server.ts'
import { withHeaders } from './with-headers.ts'

function createTestClient(world: ManualWorld) {
  const network = withHeaders(world.network, (origin) => ({
    authorization: `Bearer for ${origin}`,
    accept: 'text/html',
  }))
  const { clock, timers, random } = world
  return createClient({
    world: { clock, timers, random, network },
    resolve: () => 'http://payments:1',
    external: ['payments'],
  })
}

test("a request to an external service carries its credentials along with the call's headers", async () => {
  const world = new ManualWorld()
  await world.network.listen({ host: 'payments', port: 1 }, json(200, { cents: 5 }))

  await world.run(createTestClient(world)(pay.balance, { account: 'a' }))

  const { headers } = world.network.sent[0] ?? assert.fail('expected one request')
  assert.equal(headers['authorization'], 'Bearer for http://payments:1')
  assert.equal(headers['accept'], 'application/json')
})

test('a request with credentials still times out at its deadline', async () => {
  const world = new ManualWorld()
  await world.network.listen({ host: 'payments', port: 1 }, neverRespond)

  const outcome = await world.run(createTestClient(world).outcome(pay.balance, { account: 'a' }))

  assert.equal(outcome.kind, 'unknown')
  assert.ok(world.clock.monotonicMs() <= 1_000)
})
