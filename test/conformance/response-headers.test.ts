/**
 * Tests the rate limit response headers. They must be absent
 * unless the service has a quota. One caller sends requests to a real port until
 * its quota is exhausted.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Service } from '../../src/services/model/service.ts'
import type { WireResponse } from '../../src/core/base/world/network.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { pglite } from '../support/databases.ts'
import { paymentsService, paymentsSystem, paymentsTables } from '../support/payments.ts'
import { charge } from '../support/payments-shop.ts'
import { HOST } from '../support/raw-socket.ts'
import { createTestServer, createDatabaseWithTables } from '../support/test-server.ts'
import { outgoingRequest } from '../support/outgoing-request.ts'

const http = httpNetwork()
const database = await createDatabaseWithTables(pglite, paymentsTables)
after(async () => {
  await http.close()
  await database.close()
})

/** Sends `times` charges from one caller, each for a different order, and returns the responses. */
async function sendCharges(overrides: Partial<Service>, times: number): Promise<WireResponse[]> {
  const service = { ...paymentsService(), ...overrides }
  const { handle } = createTestServer(database, { service, system: paymentsSystem(service) })
  const listener = await http.listen({ host: HOST, port: 0 }, handle)
  const responses: WireResponse[] = []
  for (let count = 0; count < times; count += 1) {
    const body = new TextEncoder().encode(JSON.stringify({ ...charge, orderId: `o${count}` }))
    const headers = { 'content-type': 'application/json', 'holdfast-caller': 'shop' }
    responses.push(await http.send(listener.origin, outgoingRequest({ headers, body })))
  }
  await listener.close()
  return responses
}

/** Refills one token every 100 seconds, so no token is added during a test. */
const quota = { perSecond: 0.01, burst: 2, scope: 'instance' } as const

test('responses report the remaining quota, including when the request is rejected', async () => {
  const responses = await sendCharges({ quota }, 3)

  assert.deepEqual(
    responses.map(({ status, headers }) => [status, headers['ratelimit']]),
    [
      [201, '"caller";a=1'],
      [201, '"caller";a=0'],
      [429, '"caller";a=0'],
    ],
  )
  for (const { headers } of responses)
    assert.equal(headers['ratelimit-policy'], '"caller";q=2;w=200')
})

test('no-quota-means-no-headers: no rate limit header is sent unless the service has a quota', async () => {
  const [response] = await sendCharges({}, 1)

  const reported = Object.keys(response?.headers ?? {}).filter((name) =>
    name.startsWith('ratelimit'),
  )
  assert.equal(response?.status, 201)
  assert.deepEqual(reported, [])
})
