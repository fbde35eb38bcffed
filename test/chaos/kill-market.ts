/**
 * Kills the market example with `kill -9` at random times, under load, using real processes and
 * databases.
 *
 * No acknowledged order may be lost or charged twice, and every event must be consumed once.
 *
 * Customers place orders over HTTP and retry each with the same idempotency key until it is
 * acknowledged. Meanwhile, the process that runs all four services is killed HOLDFAST_KILLS times,
 * 0.2 to 5 seconds after each start, so kills also occur during migration, recovery and event
 * delivery. The test then lets the market finish and compares the four databases with the
 * provider's charges. Unlike the simulator, it covers crash recovery of a real PGlite directory and
 * a real PostgreSQL server.
 */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import { connectService } from '../../packages/holdfast/src/adapters/index.ts'
import { readConfig } from '../../packages/holdfast/src/host/index.ts'
import { openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { market as system } from '../../examples/market/system.ts'
import { Market } from './market-process.ts'

export const KILLS: number = Number(process.env['HOLDFAST_KILLS'] ?? 5)
const SETTLE_MS_MAX = 120_000
const POLL_BATCH_SIZE = 20
/** Enough orders to outlast the kills. No order completes while the market is down. */
const ORDERS_PER_KILL = 40

/** Runs the market with these environment variables, kills it, and asserts on the stored state. */
export async function killAndCompare(environment: Readonly<Record<string, string>>): Promise<void> {
  const market = await Market.open(environment)
  try {
    market.start()
    await market.ready()
    const acknowledged = await loadUnderKills(market)
    await waitUntilSettled(market, acknowledged)
    const charges = await market.charges()
    assert.equal(await market.stop(), 0, market.output())
    assert.ok(market.checkEdges().has('payments>provider'), 'the edge monitor was active')
    await compare(market, acknowledged, charges)
  } finally {
    await market.close()
  }
}

async function loadUnderKills(market: Market): Promise<readonly AcknowledgedOrder[]> {
  const acknowledged: AcknowledgedOrder[] = []
  const customers = load({
    origin: market.origin,
    ordersPerSecond: 20,
    ordersMax: KILLS * ORDERS_PER_KILL,
    signal: new AbortController().signal,
    onAcknowledged: (order) => acknowledged.push(order),
  })
  for (let kill = 0; kill < KILLS; kill += 1) {
    await pause(200 + Math.random() * 4_800)
    await market.kill()
    market.start()
  }
  await market.ready()
  const { started, conflicts } = await customers
  assert.deepEqual(conflicts, [])
  assert.equal(acknowledged.length, started, 'every order was eventually acknowledged')
  return acknowledged
}

/** Waits until every acknowledged order is paid or rejected. */
async function waitUntilSettled(
  market: Market,
  acknowledged: readonly AcknowledgedOrder[],
): Promise<void> {
  const deadlineMs = performance.now() + SETTLE_MS_MAX
  const open = acknowledged.map(({ orderId }) => orderId)
  while (open.length > 0) {
    assert.ok(
      performance.now() < deadlineMs,
      `${open.length} orders are still pending, including ${open[0]}:\n${market.output()}`,
    )
    // Poll in small batches, because the service would shed a thousand concurrent requests.
    const batch = open.splice(0, POLL_BATCH_SIZE)
    const states = await Promise.all(batch.map(async (id) => market.get(`/orders/${id}`)))
    // An order's status is a string. In an error response, it is the HTTP status code.
    const lost = states.filter((state) => !isShed(state) && typeof state['status'] !== 'string')
    assert.deepEqual(lost.slice(0, 3), [], 'an acknowledged order was lost')
    const waiting = batch.filter((_, index) => {
      const state = states[index] ?? {}
      return isShed(state) || state['status'] === 'pending'
    })
    open.push(...waiting)
    if (waiting.length > 0) await pause(100)
  }
}

/** A shed request reveals nothing about the order, so it must be retried. */
function isShed({ code }: Readonly<Record<string, unknown>>): boolean {
  return code === 'HF_OVERLOADED' || code === 'HF_DEADLINE_EXPIRED'
}

async function compare(
  market: Market,
  acknowledged: readonly AcknowledgedOrder[],
  charges: Awaited<ReturnType<Market['charges']>>,
): Promise<void> {
  const orders = await queryRows<{
    order_id: string
    cents: number
    status: string
    reason: string | null
  }>(market, 'orders', 'select order_id, cents, status, reason from orders')
  const paid = orders.filter(({ status }) => status === 'paid')
  const known = new Set(ids(orders))
  assert.deepEqual(
    acknowledged.filter(({ orderId }) => !known.has(orderId)),
    [],
    'every acknowledged order is stored',
  )
  assert.deepEqual(
    orders.filter(({ status }) => status === 'pending'),
    [],
    'no order is stuck',
  )
  const charged = charges.filter(({ status }) => status === 'charged').map(({ orderId }) => orderId)
  assert.deepEqual(charged.toSorted(), ids(paid), 'exactly the paid orders were charged, each once')

  const entries = await queryRows<{ order_id: string; cents: number }>(
    market,
    'ledger',
    `select order_id, cents from entries where account = 'cash'`,
  )
  assert.deepEqual(ids(entries), ids(paid), 'exactly the paid orders are in the ledger, each once')
  assert.equal(
    sum(entries),
    sum(charges.filter(({ status }) => status === 'charged')),
    'the ledger total equals the amount charged',
  )

  const stock = await queryRows(
    market,
    'inventory',
    `select sku from stock where available < 0 or supplied - available <>
       (select coalesce(sum(quantity), 0) from reservations r where r.sku = stock.sku and status = 'sold')`,
  )
  assert.deepEqual(stock, [], 'the stock decreased by the quantity sold')
  await compareEvents(market, orders.length)
}

function ids(all: readonly { readonly order_id: string }[]): string[] {
  return all.map((each) => each.order_id).toSorted()
}

function sum(all: readonly { readonly cents: number }[]): number {
  return all.reduce((total, { cents }) => total + cents, 0)
}

async function compareEvents(market: Market, orders: number): Promise<void> {
  for (const { name } of system.services) {
    const remaining = await queryRows(
      market,
      name,
      `select edge, id, attempts, last_error as error from hf.outbox`,
    )
    assert.deepEqual(remaining, [], `the outbox of ${name} is empty`)
  }
  const consumed = await queryRows<{ count: string }>(
    market,
    'inventory',
    `select count(*) from hf.inbox where scope = 'event:orders>inventory'`,
  )
  assert.equal(Number(consumed[0]?.count), orders, 'each placed event was consumed once')
}

async function queryRows<Row = Record<string, unknown>>(
  market: Market,
  name: string,
  text: string,
): Promise<Row[]> {
  const service = system.services.find((each) => each.name === name)
  assert.ok(service)
  const connections = await connectService(readConfig(market.environment, system), service)
  const database = openDatabase(connections, {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
  })
  try {
    return (await database.query<Row>(text)).rows
  } finally {
    await database.close()
  }
}
