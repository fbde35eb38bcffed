/**
 * Simulation scenario for the market: the workload and the invariants that must hold under any
 * fault.
 *
 * The workload places 20 orders with 24 requests, so four orders are sent twice concurrently with
 * the same idempotency key. Each request is retried until its outcome is known. Meanwhile, the
 * simulator drops and duplicates messages and crashes services, and the provider fails at its
 * default rates.
 */
import type { WorkloadContext, CheckContext, SimulateOptions } from 'holdfast-dev/sim'
import { basket } from './basket.ts'
import { inventory } from './inventory/contract.ts'
import { orders } from './orders/contract.ts'
import { ChargeLog } from './provider/charge-log.ts'
import { simulatedProvider } from './provider/simulated.ts'

const ORDERS = 20
const REQUESTS = 24
const RETRY_DELAY = '500ms'

/**
 * State outside the market: the order IDs returned for each idempotency key, and the provider's
 * charge log. Runs are sequential, and each one resets both.
 */
let orderIdsByKey = new Map<string, ReadonlySet<string>>()
let chargeLog = new ChargeLog([], () => undefined)

export const scenario: SimulateOptions = {
  instances: { orders: [1, 2] },

  stubs: {
    provider: (context) => {
      chargeLog = context.persistent('charge-log', () => new ChargeLog([], () => undefined))
      return { fetch: simulatedProvider(chargeLog) }
    },
  },

  workload: async (w) => {
    orderIdsByKey = new Map()
    await Promise.all([
      w.concurrently(REQUESTS, (n) => place(w, n % ORDERS)),
      w.concurrently(2, () => restock(w)),
    ])
  },

  always: {
    'supplied stock is available, reserved or sold': async ({ sql }) => {
      const mismatched = await sql('inventory')`
        select sku from stock
        where supplied - available <> (select coalesce(sum(quantity), 0) from reservations
                                       where sku = stock.sku and status <> 'released')`
      return mismatched.length === 0
    },
    'the ledger sums to zero': async ({ sql }) => {
      const [sum] = await sql('ledger')`select coalesce(sum(cents), 0)::int as cents from entries`
      return sum?.['cents'] === 0
    },
    'every ledger entry matches a provider charge': async (context) => {
      const charges = new Set(providerCharges())
      return (await ledgerEntries(context)).every((each) => charges.has(each))
    },
    'no card is charged twice for one order': () => {
      const charged = chargeLog.list().map(({ orderId }) => orderId)
      return new Set(charged).size === charged.length
    },
  },

  finally: {
    'each idempotency key maps to exactly one stored order': async ({ sql }) => {
      const rows = await sql('orders')`select order_id from orders`
      const placed = new Set(rows.map((row) => row['order_id']))
      return [...orderIdsByKey.values()].every(
        ([id, ...others]) => placed.has(id) && others.length === 0,
      )
    },
    'no order is stuck': async ({ sql }) => {
      const pending = await sql('orders')`select order_id from orders where status = 'pending'`
      return pending.length === 0
    },
    'the provider, payments, orders and the ledger agree': async (context) => {
      const charges = providerCharges().toSorted()
      const paid = await selectLines(context, 'orders', `from orders where status = 'paid'`)
      const recorded = await selectLines(
        context,
        'payments',
        `from payments where status = 'charged'`,
      )
      const all = [paid, recorded, await ledgerEntries(context)].map((each) =>
        each.toSorted().join('\n'),
      )
      return all.every((each) => each === charges.join('\n'))
    },
    'sold stock matches the paid orders': async ({ sql }) => {
      const paid = await sql('orders')`
        select order_id, sku, quantity from orders where status = 'paid' order by order_id`
      const reserved = await sql('inventory')`
        select order_id, sku, quantity from reservations where status <> 'released' order by order_id`
      const held = await sql('inventory')`select 1 from reservations where status = 'held'`
      return held.length === 0 && JSON.stringify(paid) === JSON.stringify(reserved)
    },
    'a duplicated restock is applied once': async ({ sql }) => {
      const [plum] = await sql('inventory')`select supplied from stock where sku = 'plum'`
      return plum?.['supplied'] === 100_007
    },
    '18 orders are paid, one is sold out and one is declined': async ({ sql }) => {
      const counts = await sql('orders')`
        select coalesce(reason, status) as outcome, count(*)::int as orders
        from orders group by outcome order by outcome`
      const expected = [
        { outcome: 'declined', orders: 1 },
        { outcome: 'paid', orders: 18 },
        { outcome: 'soldOut', orders: 1 },
      ]
      return JSON.stringify(counts) === JSON.stringify(expected)
    },
  },
}

/** Places order number `n`, with an idempotency key derived from `n`. */
async function place(w: WorkloadContext, n: number): Promise<void> {
  const idempotencyKey = `order-${n}`
  const placed = await w.retryUntilResolved(
    () => w.client(orders).place.outcome(basket(n), { idempotencyKey }),
    RETRY_DELAY,
  )
  if (placed.kind === 'refused') throw new Error('a valid order was refused')
  orderIdsByKey.set(
    idempotencyKey,
    new Set(orderIdsByKey.get(idempotencyKey)).add(placed.value.orderId),
  )
}

/** Restocks plums. The workload calls this twice with the same idempotency key. */
async function restock(w: WorkloadContext): Promise<void> {
  const plums = { sku: 'plum', quantity: 7 }
  await w.retryUntilResolved(
    () => w.client(inventory).restock.outcome(plums, { idempotencyKey: 'delivery-1' }),
    RETRY_DELAY,
  )
}

/** Returns an `<order ID> <cents>` line for each successful charge at the provider. */
function providerCharges(): string[] {
  const charged = chargeLog.list().filter(({ status }) => status === 'charged')
  return charged.map(({ orderId, cents }) => `${orderId} ${cents}`)
}

async function ledgerEntries(context: CheckContext): Promise<string[]> {
  return selectLines(context, 'ledger', `from entries where account = 'cash'`)
}

/** Returns an `<order ID> <cents>` line for each selected row. */
async function selectLines(
  { sql }: CheckContext,
  service: string,
  from: string,
): Promise<string[]> {
  const rows = await sql(service, `select order_id || ' ' || cents as line ${from}`)
  return rows.map((row) => String(row['line']))
}
