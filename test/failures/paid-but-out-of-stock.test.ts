/**
 * C9: the payment succeeds, but there is no stock for the order.
 *
 * Ada orders all three truffles, and her authorization takes 100 seconds. Her reservation expires
 * in the meantime, and Ben buys one of them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { orders } from '../../examples/market/orders/contract.ts'
import { ChargeLog } from '../../examples/market/provider/charge-log.ts'
import { simulatedProvider, slowFor } from '../../examples/market/provider/simulated.ts'
import { market } from '../../examples/market/system.ts'
import { unconfirmedCheckout } from './support/market-variants.ts'

const TRUFFLE_CENTS = 9_900

/** Returns each charge at the provider, and each order's outcome. */
async function sellTruffles(system: System): Promise<Record<'charges' | 'outcomes', string[]>> {
  const log = new ChargeLog([], () => undefined)
  let outcomes: string[] = []
  const { violations } = await simulate(system, {
    seeds: 1,
    faults: [],
    stubs: {
      provider: () => ({ fetch: slowFor(3 * TRUFFLE_CENTS, 100_000, simulatedProvider(log)) }),
    },
    workload: async (w) => {
      const order = (id: string, quantity: number) =>
        w
          .client(orders, { principal: { id, isStaff: false } })
          .place({ sku: 'truffle', quantity }, { idempotencyKey: 'k1' })
      await order('ada', 3)
      await w.sleep('80s')
      await order('ben', 1)
    },
    finally: {
      'read the orders': async ({ sql }) => {
        const rows = await sql('orders')`
          select concat_ws(' ', customer_id, status, reason) as line from orders order by line`
        outcomes = rows.map((row) => String(row['line']))
      },
    },
  })
  assert.deepEqual(violations, [])
  const charges = log.list().map(({ cents, status }) => `${cents / TRUFFLE_CENTS} ${status}`)
  return { charges, outcomes }
}

test('a saga that relies on its reservation takes money for four of three truffles', async () => {
  const { charges } = await sellTruffles(unconfirmedCheckout)

  assert.deepEqual(charges, ['1 captured', '3 captured'])
})

test('a saga that confirms the stock before its pivot voids the late authorization', async () => {
  const { charges, outcomes } = await sellTruffles(market)

  assert.deepEqual(charges, ['1 captured', '3 voided'])
  assert.deepEqual(outcomes, ['ada rejected expired', 'ben paid'])
})
