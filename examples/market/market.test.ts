/**
 * Runs the market scenario with a few seeds. Use `holdfast sim` to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulateOptions, type Stub } from 'holdfast-dev/sim'
import { orders } from './orders/contract.ts'
import { payments } from './payments/contract.ts'
import { defaultBehavior } from './provider/provider.ts'
import { ChargeLog } from './provider/charge-log.ts'
import { simulatedProvider } from './provider/simulated.ts'
import { expectedOutcomes, scenario } from './market.sim.ts'
import { market } from './system.ts'

test('the market invariants hold under injected faults', async () => {
  const result = await simulate(market, { ...scenario, seeds: 2 })

  assert.deepEqual(result.violations, [])
  assert.ok(Object.keys(result.faultsFired).length > 3, 'several kinds of fault were injected')
})

test('crashes and lost messages do not change which orders are paid', async () => {
  const { violations } = await simulate(market, {
    ...scenario,
    seeds: 1,
    faults: ['crash', 'request-loss', 'response-loss', 'duplicate', 'saga-crash'],
    finally: { ...scenario.finally, ...expectedOutcomes },
  })

  assert.deepEqual(violations, [])
})

test('the simulator finds a double charge if the provider ignores idempotency keys', async () => {
  const result = await simulate(market, {
    ...scenario,
    seeds: 3,
    faults: ['response-loss', 'duplicate'],
    stubs: { provider: providerWithoutKeys },
  })

  const violated = new Set(result.violations.map(({ check }) => check))
  assert.deepEqual([...violated], ['no card is charged twice for one order'])
})

test('a void that overtakes its authorization leaves no hold on the card', async () => {
  const log = new ChargeLog([], () => undefined)
  const handle = simulatedProvider(log, { ...defaultBehavior, failureRate: 0, lossRate: 0 })
  // The first request to authorize is delayed in the network, and its retries get no answer.
  const delayed: Request[] = []
  let isDown = true
  const fetch = async (request: Request): Promise<Response> => {
    if (!isDown) return handle(request)
    if (request.method === 'POST') delayed.push(request)
    return new Response(null, { status: 504 })
  }

  await runOnce({ provider: () => ({ fetch }) }, async (w) => {
    const client = w.client(payments, { principal: { id: 'ada', isStaff: false } })
    const payment = { orderId: crypto.randomUUID(), cents: 100 }
    const key = { idempotencyKey: 'k1' }
    assert.notEqual((await client.authorize.outcome(payment, key)).kind, 'ok')
    isDown = false
    await w.retryUntilResolved(() => client.void.outcome(payment, key))
    // Another order is not affected.
    await client.authorize({ ...payment, orderId: crypto.randomUUID() })
    await handle(delayed[0] ?? assert.fail('no request was delayed'))
  })

  assert.deepEqual(
    log.list().map(({ status }) => status),
    ['voided', 'authorized'],
  )
})

test('customers see only their own orders and payments, and only staff see the ledger', async () => {
  await runOnce(scenario.stubs ?? {}, async (w) => {
    const ada = w.client(orders, { principal: { id: 'ada', isStaff: false } })
    const { orderId } = await ada.place({ sku: 'apple', quantity: 1 }, { idempotencyKey: 'k1' })
    await w.sleep('10s')
    const users = [{ sub: 'ada' }, { sub: 'ben' }, { sub: 'sam', staff: true }]
    const headers = [{}, ...users.map((user) => ({ authorization: `Bearer ${w.token(user)}` }))]
    const statuses = async (service: string, path: string): Promise<number[]> =>
      Promise.all(
        headers.map(async (each) => (await w.request(service, { path, headers: each })).status),
      )

    assert.deepEqual(await statuses('orders', `/orders/${orderId}`), [401, 200, 404, 404])
    assert.deepEqual(await statuses('payments', `/payments/${orderId}`), [401, 200, 404, 404])
    assert.deepEqual(await statuses('ledger', '/accounts/cash'), [401, 403, 403, 200])
    assert.deepEqual(await statuses('inventory', '/stock/kiwi'), [404, 404, 404, 404])
  })
})

/** Runs a workload without faults, and asserts that it succeeded. */
async function runOnce(
  stubs: Readonly<Record<string, Stub>>,
  workload: NonNullable<SimulateOptions['workload']>,
): Promise<void> {
  const { violations } = await simulate(market, {
    seeds: 1,
    faults: [],
    access: 'audit',
    stubs,
    workload,
  })
  assert.deepEqual(violations, [])
}

/** The scenario's provider stub, with the idempotency key removed from every request. */
const providerWithoutKeys: Stub = (context) => {
  const original = scenario.stubs?.['provider']?.(context)
  assert.ok(typeof original === 'object', 'the provider stub has a fetch handler')
  return {
    fetch: (request) => {
      request.headers.delete('idempotency-key')
      return original.fetch(request)
    },
  }
}
