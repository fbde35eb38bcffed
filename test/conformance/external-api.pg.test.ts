/**
 * Runs `examples/external-api`: `serve` with `externalCredentials`, against a real HTTP server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startProvider } from '../../examples/external-api/provider.ts'
import { serveShop } from '../../examples/external-api/serve.ts'
import { freshPostgresUrl } from '../support/databases.ts'

test('serve obtains a token, sends a nested form, and renews the token after a 401', async (t) => {
  const requests: string[] = []
  const provider = await startProvider((line) => requests.push(line))
  t.after(() => provider.server.close())
  const running = await serveShop(provider.url, {
    PORT: '0',
    DATABASE_URL_REFUNDS: await freshPostgresUrl(),
    HOLDFAST_CREDENTIALS_PROVIDER: 'authorization: Bearer overridden',
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    HOLDFAST_LOG_OUTPUT: 'none',
  })
  const refund = async (orderId: string): Promise<unknown> => {
    const headers = { 'content-type': 'application/json' }
    const body = JSON.stringify({ orderId, cents: 500 })
    return (await fetch(`${running.origin}/refunds`, { method: 'POST', headers, body })).json()
  }

  try {
    await refund('o1')
    await refund('o2&amount=1')
    assert.deepEqual(await refund('o3'), { refundId: 're_refund-o3' })
  } finally {
    await running.drain()
  }

  assert.deepEqual(requests, [
    '200 /oauth/token grant_type=client_credentials',
    '200 /v1/refunds amount=500&metadata[orderId]=o1',
    '200 /v1/refunds amount=500&metadata[orderId]=o2%26amount%3D1',
    '401 /v1/refunds amount=500&metadata[orderId]=o3',
    '200 /oauth/token grant_type=client_credentials',
    '200 /v1/refunds amount=500&metadata[orderId]=o3',
  ])
})
