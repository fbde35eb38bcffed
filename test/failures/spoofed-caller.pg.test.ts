/**
 * X2: anything on the network can call a service.
 *
 * `curl` and `openssl s_client` claim to be `orders`, and send a command and an event to `ledger`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { command, contract, edge, serve, service, system } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../support/databases.ts'
import { freePorts } from '../support/free-ports.ts'
import { curl, openssl, type RawRequest } from '../support/outside-clients.ts'
import { createCa, issueFor, SecretVolumes } from '../support/test-pki.ts'
import { database } from '../support/value-system.ts'

const Entry = z.object({ id: z.string() })
const orders = contract('orders', { paid: event({ payload: Entry, orderingKey: ({ id }) => id }) })
const ledger = contract('ledger', { book: command({ input: Entry }) })

/** The IDs for which a handler has run. */
const handled: string[] = []
const shop = system('shop', {
  services: [
    service(orders, database, { uses: [edge(ledger, { deadline: '5s' })], handlers: {} }),
    service(ledger, database, {
      handlers: { book: ({ input }) => void handled.push(input.id) },
      subscriptions: [subscribe(orders.paid, ({ event: { id } }) => void handled.push(id))],
    }),
  ],
})

/** A command and an event that claim to come from `orders`. */
function forge(id: string): readonly RawRequest[] {
  const claim = { 'holdfast-caller': 'orders', 'holdfast-deadline-ms': '60000' }
  const envelope = { specversion: '1.0', id, source: '/orders', type: 'orders.paid', subject: id }
  return [
    {
      path: '/ledger/book',
      headers: { ...claim, 'content-type': 'application/json' },
      body: JSON.stringify({ id: `${id} command` }),
    },
    {
      path: '/holdfast/events',
      headers: { ...claim, 'content-type': 'application/cloudevents+json' },
      body: JSON.stringify({
        ...envelope,
        holdfastedge: 'orders>ledger',
        data: { id: `${id} event` },
      }),
    },
  ]
}

async function start(settings: Readonly<Record<string, string>>) {
  handled.length = 0
  const environment = {
    ...settings,
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    DATABASE_URL: await freshPostgresUrl(),
  }
  const [callers, alerts]: [string[], string[]] = [[], []]
  const running = await serve(shop, {
    environment: { ...environment, NODE_ENV: 'production', HOLDFAST_SHUTDOWN_DELAY_MS: '0' },
    onTelemetry: (each) => {
      if (each.type === 'request.completed') callers.push(each.caller)
      if (each.type === 'error') alerts.push(String(each.error))
    },
  })
  const origin = running.services[1]?.origin ?? ''
  return { origin, callers, alerts, [Symbol.asyncDispose]: async () => running.drain() }
}

async function issueAll(volumes: SecretVolumes) {
  const ca = await createCa()
  for (const name of ['orders', 'ledger']) volumes.write(name, await issueFor(name, ca), [ca])
  return ca
}

test('on a plain port, curl forges a command and an event', async () => {
  await using running = await start({ HOLDFAST_ALLOW_PLAINTEXT: 'true' })

  for (const request of forge('forged')) await curl(running.origin, request)

  assert.deepEqual(handled, ['forged command', 'forged event'])
})

test('in production, a plain port is not opened by default', async () => {
  await assert.rejects(start({}), { code: 'HF_CONFIG_INVALID', message: /plain text/ })
})

test('with mutual TLS, only the holder of a valid certificate has an effect', async () => {
  using volumes = new SecretVolumes()
  const ca = await issueAll(volumes)
  await using running = await start(volumes.environment)
  const { origin } = running
  const foreign = { uris: ['spiffe://other.test/ns/shop/sa/orders'] }
  const attackers = [
    undefined,
    volumes.write('other-ca', await issueFor('orders', await createCa()), []),
    volumes.write('expired', await issueFor('orders', ca, { lifetimeMs: -1_000 }), []),
    volumes.write('other-domain', await issueFor('orders', ca, foreign), []),
  ]

  for (const request of forge('forged')) {
    assert.equal(await curl(origin.replace('https:', 'http:'), request), undefined)
    for (const files of attackers)
      for (const client of [curl, openssl])
        assert.equal(await client(origin, request, files), undefined)
  }
  assert.deepEqual(handled, [])
  for (const reason of [/HTTP_REQUEST/, /sent no certificate/, /CERT_HAS_EXPIRED/, /other\.test/])
    assert.match(running.alerts.join('\n'), reason)

  for (const [id, client] of Object.entries({ curl, openssl }))
    for (const request of forge(id)) await client(origin, request, volumes.pathsOf('orders'))
  assert.deepEqual(handled, ['curl command', 'curl event', 'openssl command', 'openssl event'])
})

test('a valid service cannot claim the name of another one', async () => {
  using volumes = new SecretVolumes()
  const ca = await issueAll(volumes)
  await using running = await start(volumes.environment)
  const files = volumes.write('mail', await issueFor('mail', ca), [])

  for (const request of forge('forged').slice(0, 1)) await curl(running.origin, request, files)

  assert.deepEqual(running.callers, ['mail'])
})

test('the health port needs no certificate and serves nothing else', async () => {
  using volumes = new SecretVolumes()
  await issueAll(volumes)
  const port = String(await freePorts(1))
  await using _ = await start({ ...volumes.environment, HOLDFAST_HEALTH_PORT: port })
  const origin = `http://127.0.0.1:${port}`
  const get = async (path: string) => curl(origin, { path, headers: {} })

  assert.deepEqual([await get('/livez'), await get('/readyz'), await get('/')], [200, 200, 404])
  for (const request of forge('forged')) assert.equal(await curl(origin, request), 404)
  assert.deepEqual(handled, [])
})
