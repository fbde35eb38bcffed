/**
 * C4: the coordinator dies partway through a process that spans services.
 *
 * Customers send each order to the market once, while processes crash. The provider itself is
 * reliable, so only a crash can interrupt a checkout.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { System } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { orders } from '../../examples/market/orders/contract.ts'
import { providerStub } from '../../examples/market/provider/stub.ts'
import { market } from '../../examples/market/system.ts'
import { byLevel } from '../support/level.ts'
import { findFailure } from '../support/seeds.ts'
import { inMemoryCheckout } from './support/market-variants.ts'

const ORDERS = 8
const FAILING_SEED = 1
const NOTHING_LEFT = 'only paid orders have money or stock'

async function simulateCrashes(
  system: System,
  seeds: readonly number[],
): Promise<SimulationResult & { paid: number }> {
  let paidInAllRuns = 0
  const result = await simulate(system, {
    seeds,
    faults: ['crash'],
    // The handler that coordinates in memory fails when a service that it calls has crashed.
    allow: { errors: [{ operation: 'orders.place', error: /./ }] },
    workload: async (w) => {
      Object.assign(w.state(providerStub), { failureRate: 0, lossRate: 0 })
      const client = w.client(orders, { principal: { id: 'ada', isStaff: false } })
      await w.concurrently(ORDERS, async (n) => {
        await w.sleep(`${1 + n * 300}ms`)
        await client.place.outcome({ sku: 'apple', quantity: 1 }, { idempotencyKey: `k${n}` })
      })
    },
    finally: {
      [NOTHING_LEFT]: async ({ sql, state }) => {
        const paid = ids(
          await sql('orders')`select order_id from orders where status <> 'rejected'`,
        )
        const taken = await sql('inventory')`
          select order_id from reservations where status <> 'released'`
        const charged = state(providerStub).charges.filter(({ status }) => status !== 'voided')
        assert.deepEqual(charged.map(({ orderId }) => orderId).toSorted(), paid)
        assert.deepEqual(ids(taken), paid)
        assert.equal(state(providerStub).statement.length, paid.length)
        paidInAllRuns += paid.length
      },
    },
  })
  return { ...result, paid: paidInAllRuns }
}

function ids(rows: readonly Readonly<Record<string, unknown>>[]): string[] {
  return rows.map((row) => String(row['order_id'])).toSorted()
}

test('a checkout in memory leaves money or stock behind when a process crashes', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 5 }, (seeds) =>
    simulateCrashes(inMemoryCheckout, seeds),
  )

  assert.ok(violations.some(({ check }) => check === NOTHING_LEFT))
})

test('a workflow continues after a crash, and leaves nothing behind', async () => {
  const seeds = byLevel({ push: [FAILING_SEED], full: [1, 2, 3, 4, 5] })
  const { violations, faultsFired, paid } = await simulateCrashes(market, seeds)

  assert.deepEqual(violations, [])
  assert.ok((faultsFired['crash'] ?? 0) >= seeds.length)
  assert.ok(paid >= (ORDERS * seeds.length) / 5, `${paid} orders were paid`)
})
