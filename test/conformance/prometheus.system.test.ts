/**
 * A real Prometheus scrapes the market and evaluates what `holdfast export` prints.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { serve } from 'holdfast/services'
import { z } from 'zod'
import { market } from '../../examples/market/system.ts'
import { runCli } from '../support/command-line.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { marketIssuer, staffToken } from '../support/market-tokens.ts'
import { promtool, startPrometheus } from '../support/prometheus-server.ts'
import { NODE_FLAGS } from '../support/node-options.ts'

const Dashboard = z.object({
  panels: z.array(z.object({ targets: z.array(z.object({ expr: z.string() })).default([]) })),
})

test('promtool accepts the metrics and rules, and every dashboard query returns data', async () => {
  await using stack = new AsyncDisposableStack()
  const { path } = stack.use(await mkdtempDisposable(join(tmpdir(), 'holdfast-metrics-')))
  const port = await freePorts(2)
  const provider = spawn(process.execPath, [...NODE_FLAGS, 'test/support/provider/main.ts'], {
    env: { PORT: String(port + 1), HOLDFAST_DIR: path },
    stdio: 'ignore',
  })
  stack.defer(() => void provider.kill('SIGKILL'))
  const environment = {
    ...marketIssuer.environment,
    PORT: '0',
    DATABASE_URL: await freshPostgresUrl(),
    HOLDFAST_METRICS_PORT: String(port),
    HOLDFAST_URL_PROVIDER: `http://127.0.0.1:${port + 1}`,
  }
  const running = await serve(market, { environment })
  stack.defer(async () => running.drain())
  const rules = (await runCli(['export', 'alerts', 'examples/market'])).out
  const prometheus = stack.use(await startPrometheus(`127.0.0.1:${port}`, rules))
  const dashboard = (await runCli(['export', 'dashboards', 'examples/market'])).out
  const queries = Dashboard.parse(JSON.parse(dashboard)).panels.flatMap(({ targets }) =>
    targets.map(({ expr }) => expr.replaceAll('$__rate_interval', '5m')),
  )
  assert.ok(queries.length > 25)
  await eventually(
    async () => (await prometheus.query('holdfast_ready')).length > 0,
    'the first scrape',
  )

  // A quantile of a histogram without values is NaN, which does not count as data.
  for (const query of [...queries, 'holdfast_objective:bad_ratio:5m']) {
    await eventually(async () => {
      if ((await prometheus.query(query)).some(Number.isFinite)) return true
      await placeAndRead(running.origin)
      return false
    }, `${query} returns data`)
  }

  const input = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  await promtool(['check', 'metrics'], { input })
  await promtool(['check', 'rules', '--lint-fatal', 'rules.yml'], { files: { 'rules.yml': rules } })
})

let nextOrderMs = 0

/** Places at most five orders per second, so that the stock lasts. */
async function placeAndRead(origin: string): Promise<void> {
  if (performance.now() < nextOrderMs) return
  nextOrderMs = performance.now() + 200
  const headers = {
    authorization: `Bearer ${staffToken()}`,
    'content-type': 'application/json',
    'idempotency-key': crypto.randomUUID(),
  }
  const body = JSON.stringify({ sku: 'apple', quantity: 1 })
  await (await fetch(`${origin}/orders`, { method: 'POST', headers, body })).text()
  await (await fetch(`${origin}/orders/${crypto.randomUUID()}`, { headers })).text()
}
