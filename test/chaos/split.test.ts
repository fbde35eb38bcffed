/**
 * A system in several processes that find each other in a registry, of which some die.
 *
 * Goal: a service may move, and its neighbours follow without a restart; no order is lost or charged
 * twice. Method: payments runs in two processes of its own, on one PostgreSQL. Under load one is killed
 * with `kill -9`, a third one is started on other ports, and the second is killed, too. The third one is
 * asked to stop at the end, and leaves nothing behind.
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { freePorts } from '../support/free-ports.ts'
import { nothingLeftBy } from './left-behind.ts'
import { Market, marketFolder, start, watching, whenReady } from './market-process.ts'

const ORDERS = 120
const SETTLE_MS_MAX = 60_000
/** Characters of what a process printed that are kept, for whoever wants to know why it ended. */
const OUTPUT_MAX = 4_000
const cli = fileURLToPath(new URL('../../packages/holdfast/src/cli/main.ts', import.meta.url))

test('payments dies and comes back elsewhere, twice, and its neighbours follow it', async () => {
  const shared = {
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_REGISTRY_URL: await freshPostgresUrl(),
  }
  const market = await Market.open({ ...shared, HOLDFAST_SERVICES: 'orders,inventory,ledger' })
  const instances: ChildProcess[] = []
  try {
    await payments(market, instances)
    await payments(market, instances)
    market.start()
    await market.ready()

    const acknowledged: AcknowledgedOrder[] = []
    const customers = load({
      origin: market.origin,
      ordersPerSecond: 20,
      ordersMax: ORDERS,
      signal: new AbortController().signal,
      onAcknowledged: (order) => acknowledged.push(order),
    })
    await pause(1_500)
    instances[0]?.kill('SIGKILL')
    await payments(market, instances)
    await pause(1_000)
    instances[1]?.kill('SIGKILL')
    const { begun, contradicted } = await customers

    assert.deepEqual(contradicted, [])
    assert.equal(acknowledged.length, begun)
    await settled(market, acknowledged)
    const charged = (await market.charges()).filter(({ status }) => status === 'charged')
    assert.equal(new Set(charged.map(({ orderId }) => orderId)).size, charged.length)
    assert.ok(charged.length > ORDERS / 2, `${charged.length} orders were charged`)
    assert.equal(await market.stop(), 0, market.output())
    assert.ok(market.arrows().has('payments>provider'), 'somebody watched')
    instances[2]?.kill('SIGTERM')
    assert.deepEqual(await once(instances[2] ?? assert.fail(), 'exit'), [0, null])
    nothingLeftBy(leftBehind(market))
  } finally {
    for (const each of instances) each.kill('SIGKILL')
    await market.close()
  }
})

/** Written by whichever instance of payments ends by itself. */
function leftBehind({ directory }: Market): string {
  return join(directory, 'payments-left-behind.json')
}

/** One more process that runs payments and nothing else. Ends when it is ready. */
async function payments(market: Market, instances: ChildProcess[]): Promise<void> {
  const port = await freePorts(5)
  const environment = {
    ...market.environment,
    PORT: String(port),
    HOLDFAST_DIR: join(market.directory, `payments-${port}`),
    HOLDFAST_SERVICES: 'payments',
    LEFT_BEHIND: leftBehind(market),
  }
  const child = start([watching, cli, 'dev', marketFolder], environment)
  let output = ''
  const told = (chunk: Buffer): void => {
    output = (output + chunk.toString()).slice(-OUTPUT_MAX)
  }
  child.stdout?.on('data', told)
  child.stderr?.on('data', told)
  instances.push(child)
  await whenReady(`http://127.0.0.1:${port}`, child, () => output)
}

async function settled(market: Market, acknowledged: readonly AcknowledgedOrder[]): Promise<void> {
  const giveUpMs = performance.now() + SETTLE_MS_MAX
  for (const { orderId } of acknowledged) {
    // oxlint-disable-next-line no-await-in-loop -- one order after the other.
    while ((await market.get(`/orders/${orderId}`))['status'] === 'pending') {
      assert.ok(performance.now() < giveUpMs, `${orderId} is still open:\n${market.output()}`)
      // oxlint-disable-next-line no-await-in-loop -- as above.
      await pause(50)
    }
  }
}
