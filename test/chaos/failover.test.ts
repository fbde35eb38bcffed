/**
 * Tests failover in a system whose services run in separate processes and discover each other
 * through a registry.
 *
 * When a service moves, its callers must find it without a restart, and no order may be lost or
 * charged twice. The payments service runs in two processes that share one PostgreSQL database.
 * Under load, the test kills the first with `kill -9`, starts a third on other ports, and kills the
 * second. Finally, the third must shut down gracefully without leaking resources.
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type AcknowledgedOrder, load } from '../../examples/market/load.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { freePorts } from '../support/free-ports.ts'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { assertNoLeaksReported } from './leak-detector.ts'
import { Market, marketFolder, start, instrumentFlag, waitUntilReady } from './market-process.ts'

const ORDERS = 120
const SETTLE_MS_MAX = 60_000
/** How many characters of a process's output are retained for failure messages. */
const OUTPUT_MAX = 4_000
const cli = fileURLToPath(new URL('../../packages/holdfast/src/cli/main.ts', import.meta.url))

test('callers find the remaining payments instance after two others are killed', async () => {
  const shared = {
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_REGISTRY_URL: await freshPostgresUrl(),
  }
  const market = await Market.open({ ...shared, HOLDFAST_SERVICES: 'orders,inventory,ledger' })
  const instances: ChildProcess[] = []
  try {
    await startPayments(market, instances)
    await startPayments(market, instances)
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
    await startPayments(market, instances)
    await pause(1_000)
    instances[1]?.kill('SIGKILL')
    const { started, conflicts } = await customers

    assert.deepEqual(conflicts, [])
    assert.equal(acknowledged.length, started)
    await waitUntilSettled(market, acknowledged)
    const charged = (await market.charges()).filter(({ status }) => status === 'charged')
    assert.equal(new Set(charged.map(({ orderId }) => orderId)).size, charged.length)
    assert.ok(charged.length > ORDERS / 2, `${charged.length} orders were charged`)
    assert.equal(await market.stop(), 0, market.output())
    assert.ok(market.checkEdges().has('payments>provider'), 'the edge monitor was active')
    instances[2]?.kill('SIGTERM')
    assert.deepEqual(await once(instances[2] ?? assert.fail(), 'exit'), [0, null])
    assertNoLeaksReported(leakReportPath(market))
  } finally {
    for (const each of instances) each.kill('SIGKILL')
    await market.close()
  }
})

/**
 * Returns the path of the leak report, which only the payments instance that exits normally writes.
 */
function leakReportPath({ directory }: Market): string {
  return join(directory, 'payments-leaks.json')
}

/** Starts a process that runs only the payments service, and waits until it is ready. */
async function startPayments(market: Market, instances: ChildProcess[]): Promise<void> {
  const port = await freePorts(5)
  const environment = {
    ...market.environment,
    PORT: String(port),
    HOLDFAST_DIR: join(market.directory, `payments-${port}`),
    HOLDFAST_SERVICES: 'payments',
    LEAK_REPORT: leakReportPath(market),
  }
  // All instances need the same development CA, although each has its own directory.
  await ensureCertificates(market.directory, [])
  await cp(join(market.directory, 'certs'), join(environment.HOLDFAST_DIR, 'certs'), {
    recursive: true,
  })
  const child = start([instrumentFlag, cli, 'dev', marketFolder], environment)
  let output = ''
  const appendOutput = (chunk: Buffer): void => {
    output = (output + chunk.toString()).slice(-OUTPUT_MAX)
  }
  child.stdout?.on('data', appendOutput)
  child.stderr?.on('data', appendOutput)
  instances.push(child)
  await waitUntilReady(`http://127.0.0.1:${port}`, child, () => output)
}

async function waitUntilSettled(
  market: Market,
  acknowledged: readonly AcknowledgedOrder[],
): Promise<void> {
  const deadlineMs = performance.now() + SETTLE_MS_MAX
  for (const { orderId } of acknowledged) {
    // oxlint-disable-next-line no-await-in-loop -- polls one order at a time.
    while ((await market.get(`/orders/${orderId}`))['status'] === 'pending') {
      assert.ok(performance.now() < deadlineMs, `${orderId} is still pending:\n${market.output()}`)
      // oxlint-disable-next-line no-await-in-loop -- as above.
      await pause(50)
    }
  }
}
