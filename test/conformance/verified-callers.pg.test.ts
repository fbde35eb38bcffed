/**
 * Tests access control together with the transports that verify, or fail to verify, the caller.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { edge, mutualTlsNetwork, serve } from 'holdfast/services'
import { createClient } from '../../src/calls/client/client.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { Client } from 'pg'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import { assertAcknowledged } from '../../src/core/events/transport/acknowledgment.ts'
import { isOutage } from '../../src/core/events/delivery/failures.ts'
import { accessSystem, cloudEvent, payments as paymentsContract } from '../support/access-system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { curl, openssl, type RawRequest } from '../support/outside-clients.ts'

const DEADLINE = { 'holdfast-deadline-ms': '60000' }

function refund(id: string): RawRequest {
  const headers = { ...DEADLINE, 'holdfast-caller': 'support', 'content-type': 'application/json' }
  return { path: '/payments/refund', headers, body: JSON.stringify({ id }) }
}

function charged(id: string): RawRequest {
  const headers = {
    ...DEADLINE,
    'holdfast-caller': 'payments',
    'content-type': 'application/cloudevents+json',
  }
  return {
    path: '/holdfast/events',
    headers,
    body: JSON.stringify(cloudEvent('payments.charged', id)),
  }
}

test('with development certificates, only an edge or the producer has an effect', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'holdfast-certs-'))
  const shop = accessSystem()
  const names = [...shop.services, ...shop.clients].map(({ name }) => name)
  const variables = await ensureCertificates(folder.path, [...names, 'stranger'])
  const [paymentsUrl, ledgerUrl] = [await freshPostgresUrl(), await freshPostgresUrl()]
  const environment = {
    ...variables,
    NODE_ENV: 'production',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    PORT: '0',
    HOLDFAST_INTERNAL_HOST: '127.0.0.1',
    DATABASE_URL_ORDERS: await freshPostgresUrl(),
    DATABASE_URL_PAYMENTS: paymentsUrl,
    DATABASE_URL_LEDGER: ledgerUrl,
  }
  const running = await serve(shop, { environment })
  await using _ = { [Symbol.asyncDispose]: async () => running.drain() }
  const [, payments = '', ledger = ''] = running.services.map(({ origin }) => origin)
  const filesOf = (name: string) => {
    const file = String(variables['HOLDFAST_TLS_CERT']).replace('{service}', name)
    return { certFile: file, keyFile: file }
  }

  for (const [id, client] of Object.entries({ curl, openssl })) {
    for (const name of ['orders', 'ledger', 'stranger'])
      assert.equal(await client(payments, refund('forged'), filesOf(name)), 403)
    for (const name of ['orders', 'support', 'stranger'])
      assert.equal(await client(ledger, charged('forged'), filesOf(name)), 403)
    await client(payments, refund(id), filesOf('support'))
    await client(ledger, charged(id), filesOf('payments'))
  }
  const network = await mutualTlsNetwork({
    name: 'support',
    identity: String(variables['HOLDFAST_IDENTITY']),
    caFile: String(variables['HOLDFAST_TLS_CA']),
    ...filesOf('support'),
  })
  const call = createClient({ name: 'support', world: nodeWorld(network), resolve: () => payments })
  const pay = edge(paymentsContract, { deadline: '30s', only: 'all' })
  await call(pay.refund, { id: 'tool' })
  await assert.rejects(call(pay.charge, { id: 'tool' }), { code: 'HF_CALLER_DENIED' })
  await network.close()

  assert.deepEqual(await readLog(paymentsUrl), ['refund curl', 'refund openssl', 'refund tool'])
  assert.deepEqual(await readLog(ledgerUrl), ['charged curl', 'charged openssl'])
})

async function readLog(url: string): Promise<string[]> {
  const client = new Client(url)
  await client.connect()
  const { rows } = await client.query<{ entry: string }>('select entry from log order by 1')
  await client.end()
  return rows.map(({ entry }) => entry)
}

const acknowledge = (status: number) => () =>
  assertAcknowledged({ edge: 'a>b' }, 'b', {
    status,
    headers: { 'content-type': 'text/plain' },
    body: Buffer.from('RBAC: access denied'),
  })

test("a mesh's 403 without problem details never counts toward a dead letter", () => {
  assert.throws(acknowledge(403), isOutage)
  assert.throws(acknowledge(400), (error) => !isOutage(error))
})
