/**
 * Kills the market example with `kill -9` at random times, under load, using real processes and
 * databases.
 *
 * No acknowledged order may be lost or charged twice, and every event must be consumed once.
 *
 * Customers place orders over HTTP and retry each with the same idempotency key until it is
 * acknowledged. Meanwhile, the process that runs all services is killed TEST_KILLS times: first
 * during checkouts, and then 0.2 to 5 seconds after each start, so also during migration and
 * recovery. The test then lets the market finish and compares the four databases with the
 * provider's charges. Unlike the simulator, it covers crash recovery of a real PGlite directory.
 * `kill.system.test.ts` covers PostgreSQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { byLevel } from '../support/level.ts'
import { staffToken } from '../support/market-tokens.ts'
import { audit, waitUntilSettled } from './market-audit.ts'
import { Market } from './market-process.ts'

const KILLS = Number(process.env['TEST_KILLS'] ?? byLevel({ push: 1, full: 5 }))
/** Enough orders to outlast the kills. No order completes while the market is down. */
const ORDERS_PER_KILL = byLevel({ push: 12, full: 40 })

test('kills on PGlite cause no lost or duplicate effects', async () => {
  const market = await Market.open()
  try {
    market.start()
    await market.ready()
    const acknowledged = await loadUnderKills(market)
    await waitUntilSettled(market, acknowledged)
    assert.equal(await market.stop(), 0, market.output())
    assert.ok(market.checkEdges().has('payments>provider'), 'the edge monitor was active')
    await audit(market, acknowledged)
  } finally {
    await market.close()
  }
})

async function loadUnderKills(market: Market): Promise<readonly AcknowledgedOrder[]> {
  const acknowledged: AcknowledgedOrder[] = []
  const inProgress = Promise.withResolvers<void>()
  const customers = load({
    origin: market.origin,
    token: staffToken,
    ordersPerSecond: 20,
    ordersMax: KILLS * ORDERS_PER_KILL,
    signal: new AbortController().signal,
    onAcknowledged: (order) => {
      acknowledged.push(order)
      if (acknowledged.length === ORDERS_PER_KILL / 2) inProgress.resolve()
    },
  })
  for (let kill = 0; kill < KILLS; kill += 1) {
    if (kill === 0) await Promise.race([inProgress.promise, customers])
    else await pause(200 + Math.random() * 4_800)
    await market.kill()
    market.start()
  }
  await market.ready()
  const { started, conflicts } = await customers
  assert.deepEqual(conflicts, [])
  assert.equal(acknowledged.length, started, 'every order was eventually acknowledged')
  return acknowledged
}
