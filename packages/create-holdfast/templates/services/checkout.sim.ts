// `npm run sim` runs the workload many times, while it crashes services and drops messages, and checks
// the invariants in each run.
import assert from 'node:assert/strict'
import type { Scenario } from 'holdfast-dev/sim'
import { orders } from './orders/contract.ts'
import { paymentsStub } from './payments/stub.ts'

const INITIAL_STOCK = { mug: 100, sofa: 5 }

export const scenario: Scenario = {
  // Ten customers order at once, and repeat their requests until they get a response. The card is
  // declined for a sofa.
  workload: async (w) => {
    await w.concurrently(10, (n) => {
      const order = { orderId: `o${n}`, sku: n % 3 === 0 ? 'sofa' : 'mug', quantity: 2 }
      return w.retryUntilResolved(() => w.client(orders).place.outcome(order))
    })
  },

  // These invariants are checked after the faults have stopped and the system has recovered.
  finally: {
    'no order stays pending': async ({ sql }) =>
      (await sql('orders')`select id from orders where status = 'pending'`).length === 0,

    'only confirmed orders take stock': async ({ sql }) => {
      for (const [sku, initial] of Object.entries(INITIAL_STOCK)) {
        const [sold] = await sql('orders')`
          select coalesce(sum(quantity), 0)::int as count from orders
          where sku = ${sku} and status = 'confirmed'`
        const [taken] = await sql('inventory')`
          select ${initial} - available as count from products where sku = ${sku}`
        assert.equal(taken?.['count'], sold?.['count'], `the stock of ${sku} is wrong`)
      }
    },

    'each confirmed order is charged once, and no other is': async ({ sql, state }) => {
      const confirmed = await sql('orders')`select id from orders where status = 'confirmed'`
      const charged = state(paymentsStub).charges.map((charge) => charge.orderId)
      assert.deepEqual(new Set(charged), new Set(confirmed.map((order) => order['id'])))
      assert.equal(charged.length, confirmed.length, 'an order was charged twice')
    },
  },
}
