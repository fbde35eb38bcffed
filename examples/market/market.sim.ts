/**
 * Simulation scenario for the market: the workload and the invariants that must hold under any
 * fault.
 *
 * The workload places 20 orders with 24 requests, so four orders are sent twice concurrently with
 * the same idempotency key. Each request is retried until its outcome is known. Meanwhile, the
 * simulator drops and duplicates messages and crashes services, and the provider fails at its
 * default rates. In every fourth run, one more order is so slow that its reservation expires.
 * Three shoppers use their carts at the same time (`cart/shoppers.ts`).
 */
import type { WorkloadContext, CheckContext, SimulateOptions } from 'holdfast-dev/sim'
import { type Basket, basket } from './basket.ts'
import { shoppers } from './cart/shoppers.ts'
import { inventory } from './inventory/contract.ts'
import { orders } from './orders/contract.ts'
import { profiles } from './profiles/contract.ts'
import { type Charge, providerStub } from './provider/stub.ts'

const ORDERS = 20
const REQUESTS = 24
const RETRY_DELAY = '500ms'
/** The provider takes 80 seconds to authorize this order. */
const SLOW = { sku: 'pear', quantity: 11, cents: 660 }

/** The order IDs returned for each idempotency key. Runs are sequential, and each one resets it. */
let orderIdsByKey = new Map<string, ReadonlySet<string>>()

/** Lets the invariants judge a run outside the simulator, such as that of the cluster test. */
export function observe(orderIds: typeof orderIdsByKey): void {
  orderIdsByKey = orderIds
}

export const scenario: SimulateOptions = {
  instances: { orders: [1, 2] },

  workload: async (w) => {
    orderIdsByKey = new Map()
    w.state(providerStub).slow = { cents: SLOW.cents, delayMs: 80_000 }
    await Promise.all([
      w.concurrently(REQUESTS, (n) => place(w, n % ORDERS, basket(n % ORDERS))),
      w.random.integer(4) === 0 && place(w, ORDERS, { sku: SLOW.sku, quantity: SLOW.quantity }),
      w.concurrently(2, () => restock(w)),
      w.concurrently(1, () => move(w)),
      shoppers.workload(w),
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
    'every ledger entry matches a capture': async (context) => {
      const captured = new Set(charges(context, 'captured'))
      return (await ledgerLines(context, 'cents > 0')).every((each) => captured.has(each))
    },
    'no money is taken without stock': async ({ sql, state }) => {
      const captured = state(providerStub).statement.map(({ orderId }) => orderId)
      const rows = await sql('inventory')`select order_id from reservations where status = 'sold'`
      const sold = new Set(rows.map((row) => row['order_id']))
      return captured.every((orderId) => sold.has(orderId))
    },
    'no card is charged twice for one order': ({ state }) => {
      const charged = state(providerStub).charges.map(({ orderId }) => orderId)
      return new Set(charged).size === charged.length
    },
  },

  eventually: {
    'every capture is imported from the statement': async (context) =>
      (await ledgerLines(context, `account = 'cash'`)).length ===
      charges(context, 'captured').length,
  },

  finally: {
    ...shoppers.finally,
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
      const all = [
        await selectLines(context, 'orders', `from orders where status = 'paid'`),
        await selectLines(context, 'payments', `from payments where status <> 'voided'`),
        await ledgerLines(context, `kind = 'sale' and account = 'receivable'`),
        await ledgerLines(context, `account = 'cash'`),
      ]
      return all.every((each) => each.join() === charges(context, 'captured').join())
    },
    'no hold remains on a card': (context) => charges(context, 'authorized').length === 0,
    'each payment belongs to the customer who ordered': async ({ sql }) => {
      const placed = await sql('orders')`select order_id, customer_id from orders`
      const customers = new Map(placed.map((row) => [row['order_id'], row['customer_id']]))
      const payments = await sql('payments')`select order_id, customer_id from payments`
      return payments.every((row) => customers.get(row['order_id']) === row['customer_id'])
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
  },
}

/**
 * The expected outcome of each order. These checks hold only without the faults `workflow-refusal` and
 * `workflow-cancel`, with which the simulator rejects valid orders on purpose.
 */
export const expectedOutcomes: NonNullable<SimulateOptions['finally']> = {
  'an order is rejected only for a reason that applies to it': async ({ sql }) => {
    // A long outage can make any reservation expire.
    const unexplained = await sql('orders')`
        select order_id from orders
        where status = 'rejected' and reason <> 'expired'
          and not (reason = 'soldOut' and sku = 'truffle')
          and not (reason = 'declined' and (sku = 'saffron' or quantity = 13))`
    return unexplained.length === 0
  },
  'unless other reservations expired, 17 orders are paid': async ({ sql }) => {
    const [counts] = await sql('orders')`
        select count(*) filter (where status = 'paid')::int as paid,
          count(*) filter (where reason = 'expired')::int as expired
        from orders where cents <> ${SLOW.cents}`
    return counts?.['paid'] === 17 || counts?.['expired'] !== 0
  },
}

/** Places order number `n`, with an idempotency key derived from `n`. */
async function place(w: WorkloadContext, n: number, contents: Basket): Promise<void> {
  const principal = { id: `customer-${n % 3}`, isStaff: false }
  const idempotencyKey = `order-${n}`
  const placed = await w.retryUntilResolved(
    () => w.client(orders, { principal }).place.outcome(contents, { idempotencyKey }),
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
  const staff = w.client(inventory, { principal: { id: 'clerk', isStaff: true } })
  const plums = { sku: 'plum', quantity: 7 }
  await w.retryUntilResolved(
    () => staff.restock.outcome(plums, { idempotencyKey: 'delivery-1' }),
    RETRY_DELAY,
  )
}

/** Changes an address and reads it back. The simulator checks that each read sees the change. */
async function move(w: WorkloadContext): Promise<void> {
  const customer = w.client(profiles, { principal: { id: 'customer-0', isStaff: false } })
  for (const address of ['1 Old Road', '2 New Street', '3 High Street']) {
    await customer.update.outcome(
      { name: 'Ada', address },
      { idempotencyKey: address.replaceAll(' ', '-') },
    )
    await customer.get.outcome({})
    await w.sleep(RETRY_DELAY)
  }
}

/** Returns a sorted `<order ID> <cents>` line for each of the provider's charges in a status. */
function charges({ state }: CheckContext, status: Charge['status']): string[] {
  const matching = state(providerStub).charges.filter((charge) => charge.status === status)
  return matching.map(({ orderId, cents }) => `${orderId} ${cents}`).toSorted()
}

async function ledgerLines(context: CheckContext, condition: string): Promise<string[]> {
  return selectLines(context, 'ledger', `from entries where ${condition}`)
}

/** Returns a sorted `<order ID> <cents>` line for each selected row. */
async function selectLines(
  { sql }: CheckContext,
  service: string,
  from: string,
): Promise<string[]> {
  const rows = await sql(service, `select order_id || ' ' || cents as line ${from}`)
  return rows.map((row) => String(row['line'])).toSorted()
}
