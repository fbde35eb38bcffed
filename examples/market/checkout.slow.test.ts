/**
 * Tests of the checkout, with the test kit. `market.slow.test.ts` runs the same services under faults.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, suite, test } from 'node:test'
import { startTestSystem, stub } from 'holdfast-dev/testing'
import { orders } from './orders/contract.ts'
import { payments } from './payments/contract.ts'
import { provider } from './provider/contract.ts'
import { providerOptions, providerStub } from './provider/stub.ts'
import { market } from './system.ts'

suite('checkout', async () => {
  const app = await startTestSystem(market, { only: ['orders', 'inventory', 'payments', 'ledger'] })
  const principal = { id: 'ada', isStaff: false }
  const ada = app.client(orders, { principal })
  const key = { idempotencyKey: 'k1' }
  const chargeStatuses = (): string[] => app.state(providerStub).charges.map(({ status }) => status)

  beforeEach(async () => {
    await app.reset()
    Object.assign(app.state(providerStub), { failureRate: 0, lossRate: 0 })
  })
  after(() => app.stop())

  test('a paid order is captured once and booked in the ledger', async () => {
    const { orderId } = await ada.place({ sku: 'apple', quantity: 2 }, key)
    await app.settle()

    assert.deepEqual(chargeStatuses(), ['captured'])
    assert.deepEqual(
      app.events(orders.paid).map((paid) => paid.orderId),
      [orderId],
    )
    const sales = await app.sql('ledger')`select distinct order_id from entries where kind = 'sale'`
    assert.deepEqual(sales, [{ order_id: orderId }])
  })

  test('an order whose reservation expires during an outage pays nothing', async () => {
    app.state(providerStub).failureRate = 1
    await ada.place({ sku: 'apple', quantity: 1 }, key)
    await app.advance('90s')
    app.state(providerStub).failureRate = 0
    await app.advance('5m')

    const rows = await app.sql('orders')`select status, reason from orders`
    assert.deepEqual(rows, [{ status: 'rejected', reason: 'expired' }])
    assert.deepEqual(chargeStatuses(), ['voided'])
  })

  test('customers see only their own orders and payments, and only staff see the ledger', async () => {
    const { orderId } = await ada.place({ sku: 'apple', quantity: 1 }, key)
    await app.settle()
    const users = [{ sub: 'ada' }, { sub: 'ben' }, { sub: 'sam', staff: true }]
    const all = [{}, ...users.map((user) => ({ authorization: `Bearer ${app.token(user)}` }))]
    const statuses = async (path: string): Promise<number[]> =>
      Promise.all(all.map(async (headers) => (await app.fetch(path, { headers })).status))

    assert.deepEqual(await statuses(`/orders/${orderId}`), [401, 200, 404, 404])
    assert.deepEqual(await statuses(`/payments/${orderId}`), [401, 200, 404, 404])
    assert.deepEqual(await statuses('/accounts/cash'), [401, 403, 403, 200])
    assert.deepEqual(await statuses('/stock/kiwi'), [404, 404, 404, 404])
  })
})

test('a void that overtakes its authorization leaves no hold on the card', async () => {
  // The first request to authorize is delayed in the network, and its retries get no response.
  const delayed: (() => Promise<Response>)[] = []
  let isDown = true
  const slowNetwork = stub(provider, {
    ...providerOptions,
    intercept: async ({ next }) => {
      if (!isDown) return next()
      delayed.push(next)
      return new Response(null, { status: 504 })
    },
  })
  await using app = await startTestSystem(market, {
    only: ['payments'],
    stubs: { provider: slowNetwork },
  })
  const client = app.client(payments, { principal: { id: 'ada', isStaff: false } })
  const payment = { orderId: crypto.randomUUID(), cents: 100 }
  const key = { idempotencyKey: 'k1' }

  assert.notEqual((await client.authorize.outcome(payment, key)).kind, 'ok')
  isDown = false
  await app.advance('30s')
  await client.void(payment, key)
  // Another order is not affected.
  await client.authorize({ ...payment, orderId: crypto.randomUUID() })
  await (delayed[0] ?? assert.fail('no request was delayed'))()

  assert.deepEqual(
    app.state(slowNetwork).charges.map(({ status }) => status),
    ['voided', 'authorized'],
  )
})
