/**
 * The metrics of a system that `serve` runs: the Prometheus endpoint and the application's SDK.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { metrics } from '@opentelemetry/api'
import {
  DataPointType,
  MeterProvider,
  type MetricData,
  MetricReader,
} from '@opentelemetry/sdk-metrics'
import { type RunningSystem, serve } from 'holdfast/services'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { notebook } from '../core/metrics/notes.ts'

const NOTES = 'holdfast_system="notebook",holdfast_service="notes"'
const saves = (outcome: string): string =>
  `holdfast_requests_total{${NOTES},rpc_method="notes/save",holdfast_outcome="${outcome}"}`

async function start(
  variables: Readonly<Record<string, string>>,
): Promise<RunningSystem & AsyncDisposable> {
  const environment = {
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    DATABASE_URL: await freshPostgresUrl(),
    ...variables,
  }
  const running = await serve(notebook, { environment, onTelemetry: () => {} })
  return { ...running, [Symbol.asyncDispose]: async () => running.drain() }
}

async function send(url: string, body: unknown, headers = {}): Promise<number> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
  await response.text()
  return response.status
}

async function scrape(port: number): Promise<ReadonlyMap<string, number>> {
  const response = await fetch(`http://127.0.0.1:${port}/metrics`)
  assert.equal(response.status, 200)
  const lines = (await response.text()).matchAll(/^([^#].*) (\S+)$/gm)
  return new Map([...lines].map(([, series = '', value]) => [series, Number(value)]))
}

async function scrapeWhile(port: number, isUp: 0 | 1): Promise<ReadonlyMap<string, number>> {
  let found = await scrape(port)
  await eventually(async () => {
    found = await scrape(port)
    const archive = found.get(`holdfast_database_up{${NOTES.replace('"notes"', '"archive"')}}`)
    return found.get(`holdfast_database_up{${NOTES}}`) === isUp && archive === 1
  }, `holdfast_database_up is ${isUp}`)
  return found
}

test('every series exists from the start, and no request adds one', async () => {
  const port = await freePorts(1)
  await using running = await start({ HOLDFAST_METRICS_PORT: String(port) })
  const before = await scrapeWhile(port, 1)

  const internal = running.services[0]?.origin
  for (const origin of [running.origin, internal]) {
    await send(`${origin}/${crypto.randomUUID()}`, {}, { 'holdfast-caller': 'mallory' })
    await send(`${origin}/notes/save`, { id: 'x' }, { 'holdfast-caller': 'a"}\\' })
  }
  await send(`${running.origin}/notes`, { id: 7 })
  await send(`${running.origin}/notes`, { id: 'reserved' })
  const after = await scrapeWhile(port, 1)

  assert.deepEqual([...after.keys()], [...before.keys()])
  assert.equal(before.get(saves('failed')), 0)
  assert.equal(
    before.get(
      `rpc_server_call_duration_seconds_count{${NOTES},rpc_system_name="holdfast",rpc_method="notes/save"}`,
    ),
    0,
  )
  const pool = `{${NOTES},db_client_connection_pool_name="holdfast/notes"}`
  assert.ok(before.has(`holdfast_db_connections_used${pool}`))
  assert.ok(before.has(`db_client_connection_max${pool}`))
  assert.ok((after.get(saves('invalid')) ?? 0) > 0)
  assert.equal(after.get(saves('refused')), 1)
})

test('a scrape has the documented process metrics, and shows a blocked event loop', async () => {
  const port = await freePorts(1)
  await using _ = await start({ HOLDFAST_METRICS_PORT: String(port) })
  const rows = readFileSync('docs/reference/metrics.md', 'utf8').matchAll(
    /^\| `((?:process|nodejs)_\w+)`/gm,
  )

  const found = await scrape(port)

  assert.deepEqual(
    [...found.keys()].filter((series) => !series.includes('{')),
    [...rows].map(([, name]) => name),
  )
  const cpuSeconds = found.get('process_cpu_seconds_total') ?? 0
  const { user, system } = process.cpuUsage()
  assert.ok(cpuSeconds > 0 && cpuSeconds <= (user + system) / 1e6)
  assert.ok((found.get('process_resident_memory_bytes') ?? 0) > 1e7)
  await eventually(async () => {
    await setTimeout(50)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300)
    return ((await scrape(port)).get('nodejs_eventloop_lag_max_seconds') ?? 0) >= 0.25
  }, 'the lag is reported')
})

test('only the metrics port serves /metrics, and it serves nothing else', async () => {
  const port = await freePorts(2)
  const variables = { HOLDFAST_METRICS_PORT: String(port), HOLDFAST_HEALTH_PORT: String(port + 1) }
  await using running = await start(variables)

  for (const origin of [
    running.origin,
    running.services[0]?.origin,
    `http://127.0.0.1:${port + 1}`,
  ]) {
    const response = await fetch(`${origin}/metrics`)
    assert.doesNotMatch(await response.text(), /holdfast_requests_total/)
    assert.equal(response.ok, false)
  }
  assert.equal(await send(`http://127.0.0.1:${port}/notes`, { id: 'a' }), 404)
})

test('while the database hangs, a scrape succeeds and omits what it cannot measure', async () => {
  const port = await freePorts(1)
  const url = await freshPostgresUrl()
  await using _ = await start({
    HOLDFAST_METRICS_PORT: String(port),
    DATABASE_URL_NOTES: url,
  })
  const pending = `holdfast_outbox_pending{${NOTES},holdfast_edge="notes>archive",messaging_destination_name="notes.saved"}`
  assert.equal((await scrapeWhile(port, 1)).get(pending), 0)
  const pool = connectPostgres({ url })
  const connection = await pool.acquire(30_000)

  await connection.script('begin; lock table hf.job')
  const during = await scrapeWhile(port, 0)
  connection.release({ broken: true })
  await pool.close()

  assert.equal(during.has(pending), false)
  assert.equal(during.get(saves('ok')), 0)
})

test("metrics go to the application's MeterProvider, as the semantic conventions define them", async (t) => {
  const reader = new (class extends MetricReader {
    protected async onForceFlush(): Promise<void> {}
    protected async onShutdown(): Promise<void> {}
  })()
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }))
  t.after(() => metrics.disable())
  await using running = await start({})
  await send(`${running.origin}/notes`, { id: 'reserved' })
  await send(`${running.origin}/notes`, { id: 'saved' })

  let all: readonly MetricData[] = []
  const find = (name: string) => all.find(({ descriptor }) => descriptor.name === name)
  await eventually(async () => {
    all = (await reader.collect()).resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics)
    return find('messaging.process.duration') !== undefined
  }, 'the event is processed')

  const valuesOf = (name: string): unknown[] =>
    find(name)?.dataPoints.map(({ value }) => value) ?? []
  assert.deepEqual(valuesOf('holdfast.requests').slice(0, 3), [1, 1, 0])
  assert.deepEqual(valuesOf('holdfast.ready'), [1, 1])
  assert.partialDeepStrictEqual(find('messaging.process.duration')?.dataPoints[0]?.attributes, {
    'messaging.system': 'holdfast',
    'messaging.operation.name': 'process',
  })
  for (const name of ['db.client.connection.max', 'db.client.connection.pending_requests'])
    assert.partialDeepStrictEqual(find(name), {
      dataPointType: DataPointType.SUM,
      isMonotonic: false,
      dataPoints: [{ attributes: { 'db.client.connection.pool.name': 'holdfast/notes' } }],
    })
})

test('an invalid setting prevents the start', async () => {
  for (const environment of [
    { HOLDFAST_METRICS_PORT: 'yes' },
    { HOLDFAST_METRICS_HOST: '0.0.0.0' },
  ])
    await assert.rejects(serve(notebook, { environment }), { code: 'HF_CONFIG_INVALID' })
})
