import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query } from '../../calls/model/contract.ts'
import type { Schema } from '../../core/model/schema.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import type { IncomingRequest, WireResponse } from '../../core/base/world/network.ts'
import { createGateway } from './gateway.ts'
import type { ServiceHost } from './host.ts'

const any: Schema = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) },
}
const store = sql({ migrations: new URL('file:///nowhere/') })
const orders = service(
  contract('orders', {
    show: query({ input: any, output: any, http: { route: 'GET /orders/:orderId' } }),
    place: command({ input: any, output: any, http: { route: 'POST /orders/:orderId' } }),
    cancel: command({ input: any, output: any }),
  }),
  store,
  {
    authorize: { show: 'anyone', place: 'anyone' },
    handlers: { show: () => 1, place: () => 1, cancel: () => 1 },
  },
)
const prices = service(
  contract('prices', {
    newest: query({ input: any, output: any, http: { route: 'GET /orders/newest' } }),
  }),
  store,
  { authorize: { newest: 'anyone' }, handlers: { newest: () => 1 } },
)

/** A fake host that responds with its name and the handler that was used. */
function createFakeHost(name: string): ServiceHost {
  const createHandler = (port: string) => async (): Promise<WireResponse> => ({
    status: 200,
    headers: {},
    body: Buffer.from(`${name} (${port})`),
  })
  return {
    handle: createHandler('internal'),
    handlePublic: createHandler('public'),
  } as unknown as ServiceHost
}

/** Returns the response body, or the status if the request reached no service. */
async function send(method: string, path: string): Promise<string> {
  const hosts = new Map([orders, prices].map(({ name }) => [name, createFakeHost(name)]))
  const handle = createGateway(
    { http: { basePath: '', cors: undefined }, name: 'shop', services: [orders, prices] },
    hosts,
  )
  const request = { method, path, headers: {} } as unknown as IncomingRequest
  const { status, body } = await handle(request)
  return status === 200 ? Buffer.from(body).toString() : String(status)
}

test('gateway-exposes-only-public-routes: the gateway uses the public handler, even if the path is also an internal route', async () => {
  assert.equal(await send('GET', '/orders/7'), 'orders (public)')
  assert.equal(await send('POST', '/orders/cancel'), 'orders (public)')
  assert.equal(await send('POST', '/prices/newest'), '404')
  assert.equal(await send('POST', '/holdfast/events'), '404')
})

test('a literal path segment takes precedence over a parameter in another service', async () => {
  assert.equal(await send('GET', '/orders/newest'), 'prices (public)')
  assert.equal(await send('POST', '/orders/newest'), 'orders (public)')
  assert.equal(await send('DELETE', '/orders/newest'), 'orders (public)')
})

test('route-list-is-development-only: the root and a 404 list the routes only in development', async () => {
  const shop = { http: { basePath: '', cors: undefined }, name: 'shop', services: [orders] }
  const read = async (path: string, options?: { isDevelopment: boolean }): Promise<string> => {
    const request = { method: 'GET', path, headers: {} } as unknown as IncomingRequest
    return Buffer.from((await createGateway(shop, new Map(), options)(request)).body).toString()
  }

  assert.doesNotMatch((await read('/')) + (await read('/nothing')), /orders/)
  assert.match(await read('/', { isDevelopment: true }), /GET \/orders\/:orderId/)
  assert.match(await read('/nothing', { isDevelopment: true }), /GET \/orders\/:orderId/)
})
