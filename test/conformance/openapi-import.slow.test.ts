/**
 * Imports small documents that have the shapes of real ones, and calls the generated contracts.
 * `npm run test:openapi` measures the published documents themselves.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { createClient } from '../../packages/holdfast/src/rpc/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { nodeWorld } from '../../packages/holdfast/src/adapters/node.ts'
import { Stripe } from 'stripe'
import { readDocument } from '../../packages/dev/src/sim/node/read-document.ts'
import { recordingClient, requestText } from '../support/external-service.ts'
import { withModules } from '../support/generated-modules.ts'
import { importContract } from '../support/import-contract.ts'
import { json } from '../support/scripted-server.ts'

async function importFile(name: string, options: Parameters<typeof importContract>[1] = {}) {
  const file = fileURLToPath(new URL(`openapi/${name}.yaml`, import.meta.url))
  const imported = await importContract(await readDocument(file), options)
  assert.deepEqual(imported.warnings, [])
  return imported
}

const intent = {
  amount: 2_000,
  currency: 'eur',
  automatic_payment_methods: { enabled: true },
  description: "Zoë's order [#1] (50% off) & more: a+b=c!*",
  expand: ['customer', 'latest_charge'],
  metadata: { 'order id': 'o/1', empty: '' },
  shipping: { name: 'Ada L', address: { line1: '1 Main St' } },
}

test("a payment intent has the same body, key and credentials as with Stripe's SDK", async (t) => {
  const requests: unknown[][] = []
  const server = createServer((request, response) => {
    const { authorization, 'content-type': type, 'idempotency-key': key } = request.headers
    void text(request).then((body) => {
      requests.push([request.method, request.url, authorization, type, key, body])
      return response
        .setHeader('content-type', 'application/json')
        .end('{"id":"pi_1","status":"new"}')
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = Object(server.address())
  const network = httpNetwork()
  t.after(async () => {
    await network.close()
    server.close().closeAllConnections()
  })
  const { operation } = await importFile('billing', { idempotencyHeader: 'Idempotency-Key' })
  const sdk = new Stripe('sk_1', { host: '127.0.0.1', port, protocol: 'http', telemetry: false })
  const call = createClient({
    world: nodeWorld(network),
    resolve: () => `http://127.0.0.1:${port}`,
    external: ['api'],
    credentials: { api: { authorization: 'Bearer sk_1' } },
  })

  await sdk.paymentIntents.create(intent, { idempotencyKey: 'order-1' })
  const result = await call(operation('postPaymentIntents'), intent, { idempotencyKey: 'order-1' })

  assert.deepEqual(result, { id: 'pi_1', status: 'new' })
  assert.equal(requests.length, 2)
  assert.deepEqual(requests[1], requests[0])
})

test("the provider's error response is a business error", async () => {
  const { operation } = await importFile('billing')
  const data = { error: { code: 'card_declined' } }
  const { outcome } = await recordingClient(['api'], json(402, data))

  const result = await outcome(operation('postPaymentIntents'), intent)

  assert.deepEqual(result, { kind: 'refused', refusal: { code: 'rejected', data } })
})

test('parameters and bodies go where the document says', async () => {
  const { operation } = await importFile('orders')
  const { outcome, sent } = await recordingClient(['api'])
  const copy = { nameInPath: 'a', name: 'b', count: 2, fields: ['x', 'y'], xPartnerId: 'p' }

  await outcome(operation('ordersCopy'), copy, { idempotencyKey: 'k' })
  await outcome(operation('ordersPatch'), { name: 'a', body: [{ name: 'b' }] })
  await outcome(operation('ordersRemoveLabels'), { name: 'a', body: { labels: ['bug'] } })

  assert.deepEqual(sent.map(requestText), [
    'POST /orders/a?fields=x%2Cy {"name":"b","count":2}',
    'PATCH /orders/a [{"name":"b"}]',
    'DELETE /orders/a {"labels":["bug"]}',
  ])
  assert.partialDeepStrictEqual(sent[0]?.headers, { 'paypal-request-id': 'k', 'x-partner-id': 'p' })
  assert.equal(sent[1]?.headers['content-type'], 'application/json-patch+json')
})

test('a 2.0 document keeps its base path, form fields and collection formats', async () => {
  const { operation } = await importFile('messages')
  const { outcome, sent } = await recordingClient(['api'])
  const message = { messageId: 'm1', Tags: ['a', 'b'], To: '+1', Url: ['u', 'v'], Days: [1, 2] }

  await outcome(operation('updateMessage'), message)

  const expected = 'POST /2010-04-01/Messages/m1.json?Tags=a%2Cb To=%2B1&Url=u&Url=v&Days=1%2C2'
  assert.equal(requestText(sent[0]), expected)
})

test('a response that contradicts the document is accepted only with trustResponses', async () => {
  const { outcome } = await recordingClient(['api'], json(200, { price: 'free' }))
  const kindWith = async (trustResponses: boolean): Promise<string> => {
    const { operation } = await importFile('messages', { trustResponses })
    return (await outcome(operation('updateMessage'), { messageId: 'm1', To: '+1' })).kind
  }

  assert.deepEqual([await kindWith(false), await kindWith(true)], ['unknown', 'ok'])
})

const USAGE = `
import { edge, type Call } from 'holdfast'
import { api } from './billing.ts'
declare const call: Call
const { postPaymentIntents } = edge(api, { only: 'all', deadline: '1s' })
const { customer, ...intent } = await call(postPaymentIntents, { amount: 1, currency: 'eur' })
export const id: string | undefined = typeof customer === 'object' ? customer?.intents?.[0]?.id : ''
export const misspelled = intent.statsu
await call(postPaymentIntents, { amount: '1', currency: 'eur' })
`

test('the generated modules type-check, and give calls precise types', async () => {
  const sources = {
    'billing.ts': (await importFile('billing')).text,
    'orders.ts': (await importFile('orders')).text,
    'messages.ts': (await importFile('messages', { trustResponses: true })).text,
    'usage.ts': USAGE,
  }

  const errors = await withModules(sources, async ({ typeCheck }) => typeCheck())

  assert.deepEqual(
    errors.map((line) => line.split(',', 1)[0]),
    ['usage.ts(8', 'usage.ts(9'],
  )
})
