/**
 * C9: the payment succeeds, but there is no stock for the order.
 *
 * Ada orders all three truffles, and her authorization takes 100 seconds. Her reservation expires
 * in the meantime, and Ben buys one of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { orders } from '../../examples/market/orders/contract.ts'
import { providerStub } from '../../examples/market/provider/stub.ts'
import { market } from '../../examples/market/system.ts'
import { unconfirmedCheckout } from './support/market-variants.ts'

const TRUFFLE_CENTS = 9_900

/** Returns each charge at the provider, and each order's outcome. */
async function sellTruffles(system: System): Promise<Record<'charges' | 'outcomes', string[]>> {
  let charges: string[] = []
  let outcomes: string[] = []
  const { violations } = await simulate(system, {
    seeds: 1,
    faults: [],
    workload: async (w) => {
      w.state(providerStub).slow = { cents: 3 * TRUFFLE_CENTS, delayMs: 100_000 }
      const order = (id: string, quantity: number) =>
        w
          .client(orders, { principal: { id, isStaff: false } })
          .place({ sku: 'truffle', quantity }, { idempotencyKey: 'k1' })
      await order('ada', 3)
      await w.sleep('80s')
      await order('ben', 1)
    },
    finally: {
      'read the orders': async ({ sql, state }) => {
        const rows = await sql('orders')`
          select concat_ws(' ', customer_id, status, reason) as line from orders order by line`
        outcomes = rows.map((row) => String(row['line']))
        charges = state(providerStub).charges.map(
          ({ cents, status }) => `${cents / TRUFFLE_CENTS} ${status}`,
        )
      },
    },
  })
  assert.deepEqual(violations, [])
  return { charges, outcomes }
}

test('a workflow that relies on its reservation takes money for four of three truffles', async () => {
  const { charges } = await sellTruffles(unconfirmedCheckout)

  assert.deepEqual(charges, ['1 captured', '3 captured'])
})

test('a workflow that confirms the stock before its pivot voids the late authorization', async () => {
  const { charges, outcomes } = await sellTruffles(market)

  assert.deepEqual(charges, ['1 captured', '3 voided'])
  assert.deepEqual(outcomes, ['ada rejected expired', 'ben paid'])
})
