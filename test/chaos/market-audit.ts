/**
 * Compares the market's four databases with each other and with the provider's charges.
 */
import { PHASE_SQL } from '../../src/core/workflows/status.ts'
import assert from 'node:assert/strict'
import { connectService } from '../../src/serve/connections.ts'
import { readConfig } from '../../src/services/config/config.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import type { AcknowledgedOrder } from '../../examples/market/load.ts'
import { market as system } from '../../examples/market/system.ts'
import { eventually } from '../support/eventually.ts'
import { staffToken } from '../support/market-tokens.ts'
import type { Market } from './market-process.ts'

const POLL_BATCH_SIZE = 20

/**
 * Waits until every acknowledged order is paid or rejected, and the ledger has caught up. The
 * requests go to `server`.
 */
export async function waitUntilSettled(
  market: Market,
  acknowledged: readonly AcknowledgedOrder[],
  server: Pick<Market, 'origin' | 'output'> = market,
): Promise<void> {
  const get = async (path: string): Promise<Record<string, unknown>> => {
    const headers = { authorization: `Bearer ${staffToken()}` }
    return Object(await (await fetch(new URL(path, server.origin), { headers })).json())
  }
  const open = acknowledged.map(({ orderId }) => orderId)
  while (open.length > 0) {
    // Poll in small batches, because the service would shed a thousand concurrent requests.
    let batch = open.splice(0, POLL_BATCH_SIZE)
    let isLost = false
    await eventually(async () => {
      const orders = await Promise.all(batch.map(async (id) => get(`/orders/${id}`)))
      // An order's status is a string. In an error response, it is the HTTP status code.
      const statuses = orders.map(({ status }) => status)
      isLost ||= statuses.includes(404)
      batch = batch.filter((_, n) => statuses[n] !== 'paid' && statuses[n] !== 'rejected')
      assert.ok(isLost || batch.length === 0, `${batch[0]} is pending:\n${server.output()}`)
    })
    assert.ok(!isLost, 'an acknowledged order was lost')
  }
  const captured = (await market.charges()).filter(({ status }) => status === 'captured')
  const total = captured.reduce((sum, { cents }) => sum + cents, 0)
  for (const [account, cents] of Object.entries({ cash: total, sales: 0 - total })) {
    await eventually(async () =>
      assert.equal(
        (await get(`/accounts/${account}`))['cents'],
        cents,
        `the balance of ${account}`,
      ),
    )
  }
}

/** Asserts that money and stock balance. With PGlite, the market must be stopped first. */
export async function audit(
  market: Market,
  acknowledged: readonly AcknowledgedOrder[],
): Promise<void> {
  await using stack = new AsyncDisposableStack()
  // Opening an embedded database is slow, so each is opened once.
  const databases = new Map<string, Database>()
  const lines = async (service: string, line: string, from: string): Promise<string[]> => {
    const database = databases.get(service) ?? (await connect(stack, market, service))
    databases.set(service, database)
    const { rows } = await database.query<{ line: string }>(
      `select concat_ws(' ', ${line}) as line ${from}`,
    )
    return rows.map((row) => row.line).toSorted()
  }
  assert.deepEqual(
    await lines('orders', 'order_id', 'from orders'),
    acknowledged.map(({ orderId }) => orderId).toSorted(),
    'exactly the acknowledged orders are stored',
  )
  const ending = `case status when 'paid' then 'completed' when 'rejected' then 'compensated' end`
  assert.deepEqual(
    await lines('orders', `run_id, ${PHASE_SQL}`, 'from hf.job where run_id is not null'),
    await lines('orders', `order_id, ${ending}`, 'from orders'),
    'each run is completed with a paid order, or compensated with a rejected one',
  )

  const paid = `from orders where status = 'paid'`
  const charges = (await market.charges()).filter(
    ({ status }) => status === 'captured' || status === 'authorized',
  )
  const holds = charges.filter(({ status }) => status === 'authorized')
  assert.deepEqual(holds, [], 'no hold remains on a card')
  const captured = charges.map(({ orderId, cents }) => `${orderId} ${cents}`).toSorted()
  for (const [service, from] of [
    ['orders', paid],
    ['payments', `from payments where status <> 'voided'`],
    ['ledger', `from entries where account = 'sales'`],
    ['ledger', `from entries where account = 'cash'`],
  ] as const) {
    const amounts = await lines(service, 'order_id, abs(cents)', from)
    assert.deepEqual(amounts, captured, `the rows ${from} match the provider's captures`)
  }

  const item = 'order_id, sku, quantity'
  assert.deepEqual(
    await lines('inventory', `${item}, status`, `from reservations where status <> 'released'`),
    await lines('orders', `${item}, 'sold'`, paid),
    'exactly the stock of the paid orders is sold, and none is held',
  )
  const mismatched = `from stock where supplied - available <>
    (select coalesce(sum(quantity), 0) from reservations r where r.sku = stock.sku and status = 'sold')`
  assert.deepEqual(await lines('inventory', 'sku', mismatched), [], 'the stock balances')
  assert.deepEqual(
    await lines('orders', 'event_id', `from hf.waiting_event where status in ('parked', 'failed')`),
    [],
    'there is no dead letter',
  )
}

/** Runs a statement on the database of one service. */
export async function queryRows<Row = Record<string, unknown>>(
  market: Market,
  name: string,
  text: string,
): Promise<Row[]> {
  await using stack = new AsyncDisposableStack()
  const database = await connect(stack, market, name)
  return (await database.query<Row>(text)).rows
}

async function connect(
  stack: AsyncDisposableStack,
  market: Market,
  name: string,
): Promise<Database> {
  const service = system.services.find((each) => each.name === name)
  assert.ok(service)
  const connections = await connectService(readConfig(market.environment, system), service)
  const database = openDatabase(connections, {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
  })
  return stack.adopt(database, async (each) => each.close())
}
