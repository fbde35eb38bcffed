/**
 * Simulation scenario for the homegrown services: customers place orders and retry until they get a
 * response.
 *
 * The three programs do not use Holdfast. This file is all that the simulator needs to run them.
 */
import assert from 'node:assert/strict'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'

const CUSTOMERS = 12
const MAX_ATTEMPTS = 100

/** The IDs of acknowledged orders. Reset at the start of each run. */
let acknowledged = new Set<string>()

/** Creates the scenario for the given implementations of orders and payments. */
export function createScenario(entries: {
  readonly orders: URL
  readonly payments: URL
}): Scenario {
  return {
    programs: {
      orders: {
        entry: entries.orders,
        schema: new URL('schema/orders.sql', import.meta.url),
        env: { PAYMENTS_URL: 'http://payments' },
      },
      payments: {
        entry: entries.payments,
        schema: new URL('schema/payments.sql', import.meta.url),
        env: { PROVIDER_URL: 'http://provider' },
      },
      provider: {
        entry: new URL('provider.ts', import.meta.url),
        schema: new URL('schema/provider.sql', import.meta.url),
      },
    },

    instances: { orders: [1, 2] },
    // A request without a timeout hangs for longer than this, and is reported as a violation.
    recoveryTimeout: '2m',

    workload: async (w) => {
      acknowledged = new Set()
      await w.concurrently(CUSTOMERS, (n) => placeOrder(w, n))
    },

    always: {
      'a retried request creates only one order': async ({ sql }) => {
        const [duplicate] = await sql('orders')`
          select customer || ' has ' || count(*) || ' orders' as message
          from orders group by customer having count(*) > 1`
        assert.ok(duplicate === undefined, String(duplicate?.['message']))
      },
      'no order is charged twice': async ({ sql }) => {
        const [duplicate] = await sql('provider')`
          select order_id || ' has ' || count(*) || ' charges' as message
          from charges group by order_id having count(*) > 1`
        assert.ok(duplicate === undefined, String(duplicate?.['message']))
      },
    },

    eventually: {
      'every acknowledged order is charged': async ({ sql }) => {
        const charges = await sql('provider')`select order_id from charges`
        const charged = new Set(charges.map((row) => row['order_id']))
        const lost = [...acknowledged].find((orderId) => !charged.has(orderId))
        assert.ok(lost === undefined, `${lost} was never charged`)
      },
    },
  }
}

export const scenario: Scenario = createScenario({
  orders: new URL('orders.ts', import.meta.url),
  payments: new URL('payments.ts', import.meta.url),
})

/** Retries an order until it is acknowledged. Reusing the idempotency key should make this safe. */
async function placeOrder(w: WorkloadContext, n: number): Promise<void> {
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    const orderId = await tryToOrder(w, n)
    if (orderId !== undefined) {
      acknowledged.add(orderId)
      return
    }
    await w.sleep('200ms')
  }
}

async function tryToOrder(w: WorkloadContext, n: number): Promise<string | undefined> {
  const request = {
    method: 'POST',
    path: '/orders',
    headers: { 'idempotency-key': `customer-${n}` },
    body: { customer: `customer-${n}`, cents: 100 + n },
    deadline: '2s',
  } as const
  const response = await w.request('orders', request).catch(() => undefined)
  if (response === undefined || response.status >= 300) return undefined
  return parseOrderId(response)
}

/** Returns the order ID, or `undefined` if the response was corrupted. */
function parseOrderId(
  response: Awaited<ReturnType<WorkloadContext['request']>>,
): string | undefined {
  try {
    return (response.json() as { orderId: string }).orderId
  } catch {
    return undefined
  }
}
