/**
 * The real Stripe SDK, called through `wrap`, reaches the same stub in a test and in the simulator.
 * `test/chaos/stubs.system.test.ts` does the same for `holdfast dev`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildMap, renderMermaid } from 'holdfast-dev/map'
import { type Scenario, simulate } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { byLevel } from '../../support/level.ts'
import { assertProtected, findFailure } from '../../support/seeds.ts'
import { stripeStub } from './stripe/stub.ts'
import { shop, till } from './stripe/system.ts'

test("in a test, the SDK's calls reach the stub and are reported on the service's edge", async () => {
  const calls: string[] = []
  await using app = await startTestSystem(shop, {
    onTelemetry: (event) => {
      if (event.type === 'call.completed') calls.push(`${event.edge} ${event.outcome}`)
    },
  })

  assert.equal(await app.client(till).pay({ orderId: 'o1', cents: 500 }), 'pi_1')
  assert.equal(await app.client(till).pay({ orderId: 'o2', cents: 60_000 }), 'declined')
  assert.deepEqual(app.state(stripeStub).paid, ['o1'])
  assert.deepEqual(calls, ['till>stripe.pay ok', 'till>stripe.pay refused'])
  assert.match(renderMermaid(buildMap(shop)), /till .*stripe/)
  await app.reset()
  assert.equal(await app.client(till).pay({ orderId: 'o3', cents: 500 }), 'pi_1')
})

test('a wrapped edge that the service does not declare stops it from starting', async () => {
  const services = shop.services.map((each) => ({ ...each, uses: [] }))

  await assert.rejects(
    startTestSystem({ ...shop, services }),
    /add the edge to the `uses` of 'till'/,
  )
})

const ORDERS = 6
const FAILING_SEED = 4

const scenario: Scenario = {
  faults: ['response-loss', 'crash'],
  workload: (w) =>
    w.concurrently(ORDERS, (n) =>
      w.retryUntilResolved(() => w.client(till).pay.outcome({ orderId: `o${n}`, cents: 500 })),
    ),
  always: {
    'no order is paid twice': ({ state }) =>
      new Set(state(stripeStub).paid).size === state(stripeStub).paid.length,
  },
  finally: { 'every order is paid': ({ state }) => state(stripeStub).paid.length === ORDERS },
}

test('under faults, the stub honors the key, and each seed has its own state', async () => {
  const seeds = byLevel({ push: [1, 2, 3, FAILING_SEED], full: 6 })
  const result = await simulate(shop, { ...scenario, seeds })
  const again = await simulate(shop, { ...scenario, seeds })

  assertProtected(result, ['response-loss', 'crash'])
  assert.equal(again.traceHash, result.traceHash)
})

test('the simulator finds the double charge if the key is not passed to the SDK', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 6 }, (seeds) =>
    simulate(shop, { ...scenario, seeds, environment: { FORGET_KEY: '1' } }),
  )

  assert.deepEqual([...new Set(violations.map(({ check }) => check))], ['no order is paid twice'])
})
