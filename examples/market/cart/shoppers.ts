/**
 * The part of the market scenario that uses carts, while the simulator moves them between shards.
 */
import assert from 'node:assert/strict'
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import { orders } from '../orders/contract.ts'
import { cart } from './contract.ts'

const SHOPPERS = 3
const RETRY_DELAY = '500ms'

/** What each shopper's cart must contain in the end. Each run resets it. */
let expected = new Map<string, readonly object[]>()

export const shoppers = {
  workload: async (w) => {
    expected = new Map()
    await w.concurrently(SHOPPERS, async (n) => shop(w, n))
  },

  finally: {
    // The query does not say which shard has the cart.
    'a cart has each addition once, or is empty after an order': async ({ sql }) => {
      for (const [id, lines] of expected) {
        const rows = await sql('cart')`
          select sku, quantity from cart_lines where customer_id = ${id} order by sku`
        assert.deepEqual(rows, lines)
      }
    },
  },
} satisfies Scenario

/** Each shopper adds two products and removes one. The first then places an order. */
async function shop(w: WorkloadContext, n: number): Promise<void> {
  const principal = { id: `shopper-${n}`, isStaff: true }
  const { add, remove, view, largest } = w.client(cart, { principal })
  const apples = { sku: 'apple', quantity: 2 }
  const [first, second, third] = ['1', '2', '3'].map((key) => ({ idempotencyKey: `cart-${key}` }))
  await w.retryUntilResolved(() => add.outcome(apples, first), RETRY_DELAY)
  await w.retryUntilResolved(() => add.outcome({ sku: 'pear', quantity: 1 }, second), RETRY_DELAY)
  await w.retryUntilResolved(() => remove.outcome({ sku: 'pear' }, third), RETRY_DELAY)
  await w.retryUntilResolved(() => view.outcome({}), RETRY_DELAY)
  const listed = await w.retryUntilResolved(() => largest.outcome({}), RETRY_DELAY)
  assert.ok(listed.kind === 'ok')
  assert.equal(listed.value.carts.filter((each) => each.customerId === principal.id).length, 1)
  // The provider declines this order. Placing it empties the cart all the same.
  const { place } = w.client(orders, { principal })
  const saffron = { sku: 'saffron', quantity: 5 }
  if (n === 0) await w.retryUntilResolved(() => place.outcome(saffron, first), RETRY_DELAY)
  expected.set(principal.id, n === 0 ? [] : [apples])
}
