/**
 * Tests the options of `createClient`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, createClient, edge, query } from 'holdfast/services'
import { z } from 'zod'

const stock = contract('stock', { count: query({ input: z.object({}), output: z.int() }) })
const toStock = edge(stock, { deadline: '10s', ops: { count: { retry: { maxAttempts: 1 } } } })

test('invalid options are rejected', () => {
  assert.throws(() => createClient({ urls: { stock: 'stock:80' } }), /urls.stock must be an HTTP/)
  assert.throws(() => createClient({ urls: { stock: [] } }), /urls.stock must be an HTTP/)
  const old = { urls: {}, world: {} }
  assert.throws(() => createClient(old), /unknown option 'world'/)
})

test('a call to a callee without a URL fails without an effect', async () => {
  await assert.rejects(createClient({ urls: {} })(toStock.count, {}), {
    code: 'HF_CONFIG_INVALID',
    effect: 'none',
    message: /no URL for 'stock'/,
  })
})

test('a call fails without an effect while the certificate cannot be read', async () => {
  const file = '/nowhere/tls.pem'
  const identity = 'spiffe://shop.example/{service}'
  const tls = { identity, certFile: file, keyFile: file, caFile: file }
  const call = createClient({ name: 'tool', urls: { stock: 'https://localhost:1' }, tls })

  await assert.rejects(call(toStock.count, {}), { code: 'HF_CERTIFICATE_INVALID', effect: 'none' })
  await call.close()
})
