/**
 * Compares the request of an external contract with that of Stripe's SDK.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { command, contract, edge } from 'holdfast/services'
import { createClient } from '../../src/calls/client/client.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { Stripe } from 'stripe'
import { z } from 'zod'

const intent = {
  amount: 2_000,
  currency: 'eur',
  automatic_payment_methods: { enabled: true },
  description: "Zoë's order [#1] (50% off) & more: a+b=c!*",
  expand: ['customer', 'latest_charge'],
  metadata: { 'order id': 'o/1', empty: '' },
  shipping: { name: 'Ada L', address: { line1: '1 Main St' } },
}

const api = contract('api', {
  createIntent: command({
    input: z.looseObject({}),
    output: z.object({ id: z.string(), status: z.string() }),
    idempotencyKey: 'from-caller',
    http: {
      route: 'POST /v1/payment_intents',
      form: true,
      style: 'brackets',
      idempotencyHeader: 'Idempotency-Key',
    },
  }),
})
const { createIntent } = edge(api, { only: 'all', deadline: '1m' })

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
  const sdk = new Stripe('sk_1', { host: '127.0.0.1', port, protocol: 'http', telemetry: false })
  const call = createClient({
    world: nodeWorld(network),
    resolve: () => `http://127.0.0.1:${port}`,
    external: ['api'],
    credentials: { api: { authorization: 'Bearer sk_1' } },
  })

  await sdk.paymentIntents.create(intent, { idempotencyKey: 'order-1' })
  const result = await call(createIntent, intent, { idempotencyKey: 'order-1' })

  assert.deepEqual(result, { id: 'pi_1', status: 'new' })
  assert.equal(requests.length, 2)
  assert.deepEqual(requests[1], requests[0])
})
