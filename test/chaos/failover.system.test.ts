/**
 * Tests failover in a system whose services run in separate processes and reach each other
 * through lists of origins.
 *
 * When a service moves, its callers must find it without a restart, and no order may be lost or
 * charged twice. The payments service runs in two processes that share one PostgreSQL database.
 * Under load, the test kills the first with `kill -9`, starts a third on other ports, and kills the
 * second. Finally, the third must shut down gracefully without leaking resources.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { byLevel } from '../support/level.ts'
import { staffToken } from '../support/market-tokens.ts'
import { waitUntilSettled } from './market-audit.ts'
import { MarketInstance } from './market-instance.ts'
import { Market } from './market-process.ts'

/** The load has 16 kinds of baskets. */
const ORDERS_PER_KILL = byLevel({ push: 16, full: 60 })
const OTHER_SERVICES = ['orders', 'inventory', 'ledger', 'cart']

const toOrigin = (port: number): string => `http://127.0.0.1:${port}`

test('callers find the remaining payments instance after two others are killed', async () => {
  const firstPort = await freePorts(3 + OTHER_SERVICES.length)
  const paymentsPorts = [firstPort, firstPort + 1, firstPort + 2] as const
  const addresses = OTHER_SERVICES.flatMap((name, index) => {
    const port = firstPort + paymentsPorts.length + index
    return [
      [`HOLDFAST_INTERNAL_PORT_${name.toUpperCase()}`, String(port)],
      [`HOLDFAST_URL_${name.toUpperCase()}`, toOrigin(port)],
    ] as const
  })
  const market = await Market.open({
    ...Object.fromEntries(addresses),
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_SERVICES: OTHER_SERVICES.join(),
    HOLDFAST_URL_PAYMENTS: paymentsPorts.map(toOrigin).join(),
  })
  const instances: MarketInstance[] = []
  try {
    await startPayments(market, instances, paymentsPorts[0])
    await startPayments(market, instances, paymentsPorts[1])
    market.start()
    await market.ready()

    const acknowledged: AcknowledgedOrder[] = []
    const killUnderLoad = async (victim: MarketInstance | undefined): Promise<void> => {
      const { length: before } = acknowledged
      const customers = load({
        origin: market.origin,
        token: staffToken,
        ordersPerSecond: 20,
        ordersMax: ORDERS_PER_KILL,
        signal: new AbortController().signal,
        onAcknowledged: (order) => acknowledged.push(order),
      })
      await eventually(() => acknowledged.length >= before + ORDERS_PER_KILL / 2)
      await victim?.kill()
      assert.deepEqual((await customers).conflicts, [])
    }
    await killUnderLoad(instances[0])
    await startPayments(market, instances, paymentsPorts[2])
    await killUnderLoad(instances[1])

    assert.equal(acknowledged.length, 2 * ORDERS_PER_KILL)
    await waitUntilSettled(market, acknowledged)
    const charged = (await market.charges()).filter(({ status }) => status === 'captured')
    assert.equal(new Set(charged.map(({ orderId }) => orderId)).size, charged.length)
    assert.ok(charged.length > ORDERS_PER_KILL, `${charged.length} orders were charged`)
    assert.equal(await market.stop(), 0, market.output())
    assert.ok(market.checkEdges().has('payments>provider'), 'the edge monitor was active')
    await instances[2]?.stop()
  } finally {
    await Promise.all(instances.map((each) => each.kill()))
    await market.close()
  }
})

/** Starts a process that runs only the payments service, and waits until it is ready. */
async function startPayments(
  market: Market,
  instances: MarketInstance[],
  port: number,
): Promise<void> {
  const instance = await MarketInstance.open(market, {
    HOLDFAST_SERVICES: 'payments',
    HOLDFAST_INTERNAL_PORT_PAYMENTS: String(port),
    HOLDFAST_URL_PAYMENTS: undefined,
  })
  instances.push(instance)
  instance.start()
  await instance.ready()
}
