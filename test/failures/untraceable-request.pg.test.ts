/**
 * V1: a request cannot be followed across services.
 *
 * The market runs on real ports and its OpenTelemetry SDK exports to a collector.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serve } from 'holdfast/services'
import { market } from '../../examples/market/system.ts'
import { readOtlp } from '../../packages/dev/src/map/observed/otlp.ts'
import { buildTraceMap } from '../../packages/dev/src/map/observed/traces.ts'
import { startCollector } from '../support/collector.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { marketIssuer, staffToken } from '../support/market-tokens.ts'
import { registerSdk } from '../support/opentelemetry-sdk.ts'
import { placeOrder, startHeaderDroppingProxy, startProvider } from './support/traced-market.ts'

/** Places an order, waits until the ledger has booked it, and returns what was exported. */
async function traceOrder({ dropsContext }: { readonly dropsContext: boolean }) {
  await using resources = new AsyncDisposableStack()
  const collector = resources.use(await startCollector())
  const sdk = resources.use(registerSdk(collector.origin))
  const origins = new Map<string, string>()
  const proxies = (dropsContext ? ['inventory', 'payments'] : []).map(async (name) => [
    `HOLDFAST_URL_${name.toUpperCase()}`,
    await startHeaderDroppingProxy(resources, () => origins.get(name) ?? ''),
  ])
  let isBooked = false
  const running = await serve(market, {
    environment: {
      ...marketIssuer.environment,
      ...Object.fromEntries(await Promise.all(proxies)),
      PORT: '0',
      DATABASE_URL: await freshPostgresUrl(),
      HOLDFAST_URL_PROVIDER: await startProvider(resources),
      HOLDFAST_LOG_OUTPUT: 'none',
    },
    onTelemetry: ({ type, service }) => {
      isBooked ||= type === 'event.consumed' && service === 'ledger'
    },
  })
  resources.defer(async () => running.drain())
  for (const { name, origin } of running.services) origins.set(name, origin)
  await placeOrder(running.origin, staffToken())
  await eventually(() => isBooked, 'the ledger has booked the order')
  await running.drain()
  await sdk.flush()
  const text = collector.exports.map(({ body }) => body.toString()).join('\n')
  const exported = readOtlp(text, 'export')
  const root = exported.spans.find(({ name }) => name === 'step checkout/book') ?? assert.fail()
  const order = exported.spans.filter(({ traceId }) => traceId === root.traceId)
  return { text, exported, order }
}

test('without the trace context, the trace of an order omits the services that it called', async () => {
  const { order } = await traceOrder({ dropsContext: true })

  const called = order.filter(({ kind }) => kind === 'server').map(({ service }) => service)
  assert.deepEqual([...new Set(called)], ['orders'])
})

test('one trace follows an order through its workflow, calls, events and SQL', async () => {
  const { text, exported, order } = await traceOrder({ dropsContext: false })

  const names = new Set(order.map(({ service, name }) => `${service}: ${name}`))
  const expected = [
    'orders: POST /orders',
    'orders: SELECT prices',
    'orders: step checkout/reserve',
    'inventory: inventory/reserve',
    'payments: payments/authorize',
    'payments: provider/capture',
    'orders: step checkout/book',
    'orders: emit orders.paid',
    'ledger: process orders.paid',
    'ledger: INSERT entries',
  ]
  assert.deepEqual(
    expected.filter((name) => !names.has(name)),
    [],
  )
  const ids = new Set(exported.spans.map(({ id }) => id))
  assert.equal(ids.size, exported.spans.length)
  assert.deepEqual(
    exported.spans.filter(({ parent }) => parent !== undefined && !ids.has(parent)),
    [],
  )
  assert.doesNotMatch(text, /apple|tester|eyJ/)

  const declared = new Set([
    ...market.eventEdges.map(({ source, target }) => `event ${source}>${target}`),
    ...market.services.flatMap(({ name, uses }) =>
      uses.map((each) => `call ${name}>${each['~edge'].target}`),
    ),
  ])
  const observed = buildTraceMap(exported).edges.map(
    (each) => `${each.kind} ${each.source}>${each.target}`,
  )
  assert.deepEqual(
    observed.filter((edge) => !declared.has(edge)),
    [],
  )
  for (const edge of ['call orders>payments', 'call payments>provider', 'event orders>ledger'])
    assert.ok(observed.includes(edge), edge)
})
