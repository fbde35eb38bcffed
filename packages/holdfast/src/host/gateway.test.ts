import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, type Schema, service, sql } from '../model/index.ts'
import type { IncomingRequest, WireResponse } from '../world/index.ts'
import { gateway } from './gateway.ts'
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
  { handle: { show: () => 1, place: () => 1, cancel: () => 1 } },
)
const prices = service(
  contract('prices', {
    newest: query({ input: any, output: any, http: { route: 'GET /orders/newest' } }),
  }),
  store,
  { handle: { newest: () => 1 } },
)

/** A host that tells who was asked, and as by whom. */
function hostOf(name: string): ServiceHost {
  const by = (who: string) => async (): Promise<WireResponse> => ({
    status: 200,
    headers: {},
    body: Buffer.from(`${name} by a ${who}`),
  })
  return { handle: by('neighbour'), handleStranger: by('stranger') } as unknown as ServiceHost
}

/** The answer; a status if nobody was asked. */
async function asked(method: string, path: string): Promise<string> {
  const hosts = new Map([orders, prices].map(({ name }) => [name, hostOf(name)]))
  const handle = gateway({ name: 'shop', services: [orders, prices] }, hosts)
  const request = { method, path, headers: {} } as unknown as IncomingRequest
  const { status, body } = await handle(request)
  return status === 200 ? Buffer.from(body).toString() : String(status)
}

test('G2: the service is asked as by a stranger, whatever the path means to its neighbours', async () => {
  assert.equal(await asked('GET', '/orders/7'), 'orders by a stranger')
  assert.equal(await asked('POST', '/orders/cancel'), 'orders by a stranger')
  assert.equal(await asked('POST', '/prices/newest'), '404')
  assert.equal(await asked('POST', '/holdfast/events'), '404')
})

test('of two services the one is asked that names the path letter by letter', async () => {
  assert.equal(await asked('GET', '/orders/newest'), 'prices by a stranger')
  assert.equal(await asked('POST', '/orders/newest'), 'orders by a stranger')
  assert.equal(await asked('DELETE', '/orders/newest'), 'orders by a stranger')
})
