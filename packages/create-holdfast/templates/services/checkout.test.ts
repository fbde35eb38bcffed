import assert from 'node:assert/strict'
import { after, beforeEach, test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { inventory } from './inventory/contract.ts'
import { orders } from './orders/contract.ts'
import { paymentsStub } from './payments/stub.ts'
import { app } from './system.ts'

// Both services run in this process, on embedded databases.
const system = await startTestSystem(app)
beforeEach(() => system.reset())
after(() => system.stop())

test('an order that is sent twice is confirmed and charged once', async () => {
  const order = { orderId: 'o1', sku: 'mug', quantity: 2 }

  await system.client(orders).place(order)
  await system.client(orders).place(order)
  await system.settle()

  assert.equal((await system.client(orders).get({ orderId: 'o1' })).status, 'confirmed')
  assert.deepEqual(await system.client(inventory).stock({ sku: 'mug' }), { available: 98 })
  assert.deepEqual(system.state(paymentsStub).charges, [{ orderId: 'o1', cents: 2_400 }])
})

test('a declined card cancels the order and releases the stock', async () => {
  await system.client(orders).place({ orderId: 'o1', sku: 'sofa', quantity: 1 })
  await system.settle()

  const order = await system.client(orders).get({ orderId: 'o1' })
  assert.deepEqual(order, { status: 'canceled', reason: 'declined' })
  assert.deepEqual(await system.client(inventory).stock({ sku: 'sofa' }), { available: 5 })
})

test('an order for more than is in stock is canceled without a charge', async () => {
  await system.client(orders).place({ orderId: 'o1', sku: 'mug', quantity: 101 })
  await system.settle()

  const order = await system.client(orders).get({ orderId: 'o1' })
  assert.deepEqual(order, { status: 'canceled', reason: 'outOfStock' })
  assert.deepEqual(system.state(paymentsStub).charges, [])
})
