/**
 * X1: traffic is read or modified in transit.
 *
 * The market runs on real ports, and a proxy in front of each service records every byte.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serve } from 'holdfast/services'
import { load } from '../../examples/market/load.ts'
import { market } from '../../examples/market/system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { marketIssuer, staffToken } from '../support/market-tokens.ts'
import { startRecordingProxy } from '../support/recording-proxy.ts'
import { createCa, issueFor, SecretVolumes } from '../support/test-pki.ts'

/** Places an order, and records the traffic until it has reached `inventory` and `payments`. */
async function captureOrder(settings: Readonly<Record<string, string>>) {
  await using resources = new AsyncDisposableStack()
  const origins = new Map<string, string>()
  const proxies = await Promise.all(
    market.services.map(async ({ name }) => {
      const proxy = resources.use(await startRecordingProxy(() => origins.get(name) ?? ''))
      return { variable: `HOLDFAST_URL_${name.toUpperCase()}`, proxy }
    }),
  )
  const active = new Set<string>()
  const running = await serve(market, {
    environment: {
      ...settings,
      ...marketIssuer.environment,
      ...Object.fromEntries(proxies.map(({ variable, proxy }) => [variable, proxy.origin])),
      PORT: '0',
      DATABASE_URL: await freshPostgresUrl(),
    },
    onTelemetry: ({ type, service }) => {
      if (type === 'call.completed') active.add(service)
    },
  })
  resources.defer(async () => running.drain())
  for (const { name, origin } of running.services) origins.set(name, origin)
  let orderId = 'no order was placed'
  await load({
    origin: running.origin,
    token: staffToken,
    ordersPerSecond: 100,
    ordersMax: 1,
    signal: new AbortController().signal,
    onAcknowledged: (order) => (orderId = order.orderId),
  })
  // Payments calls the provider only after the workflow has called inventory and then payments.
  await eventually(() => active.has('payments'), 'the order has spread')
  return { orderId, captured: proxies.map(({ proxy }) => proxy.captured()).join('') }
}

test('without TLS, an observer reads the order', async () => {
  const { orderId, captured } = await captureOrder({ HOLDFAST_ALLOW_PLAINTEXT: 'true' })

  assert.ok(captured.includes(orderId))
  assert.match(captured, /"quantity":\d/)
})

test('with mutual TLS, the capture contains no payload, header or identity', async () => {
  using volumes = new SecretVolumes()
  const ca = await createCa()
  for (const { name } of market.services) volumes.write(name, await issueFor(name, ca), [ca])

  const { orderId, captured } = await captureOrder(volumes.environment)

  assert.ok(captured.length > 2_000, 'the traffic passed through the proxies')
  assert.ok(!captured.includes(orderId))
  assert.doesNotMatch(captured, /quantity|orderId|holdfast|spiffe|HTTP\/1/)
})
