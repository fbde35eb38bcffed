/**
 * Tests that adding one edge to an existing application protects it without changing its handlers.
 * The shop in `examples/adopt` runs on real ports in Express, Fastify and Hono. It calls an
 * unreliable carrier, both with a handwritten client and through the edge.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { shippingWithFetch } from '../../examples/adopt/with-fetch.ts'
import { type Carrier, type CarrierMode, startCarrier } from '../../examples/adopt/carrier.ts'
import { shippingWithEdge } from '../../examples/adopt/with-edge.ts'
import { shippingWithWrappedFetch } from '../../examples/adopt/with-wrapped-fetch.ts'
import { frameworks } from '../../examples/adopt/serve.ts'
import type { Shipping } from '../../examples/adopt/shipping.ts'
import { eventually } from '../support/eventually.ts'

/** A request that takes this long has hung, even on a loaded machine. */
const CLIENT_TIMEOUT_MS = 30_000
/** How long customers wait once the carrier has their requests. It exceeds the quote's deadline. */
const BLOCKED_MS = 1_000
const CUSTOMERS = 60
/** The `concurrency` limit of the edge. */
const IN_FLIGHT_MAX = 16

interface Shop {
  readonly carrier: Carrier
  /** Returns the status and body. The status is 0 if no response arrived in time. */
  readonly request: (
    path: string,
    body?: object,
  ) => Promise<readonly [status: number, body: string]>
  /** Aborts every request that is still waiting. */
  readonly abort: () => void
}

async function withShop(
  name: string,
  {
    mode,
    createShipping,
  }: { readonly mode: CarrierMode; readonly createShipping: (origin: string) => Shipping },
  run: (shop: Shop) => Promise<void>,
): Promise<void> {
  await using carrier = await startCarrier()
  carrier.mode = mode
  const shipping = createShipping(carrier.origin)
  await using server = await (frameworks[name] ?? assert.fail(name))(shipping)
  const controller = new AbortController()
  const request: Shop['request'] = async (path, body) => {
    const signal = AbortSignal.any([controller.signal, AbortSignal.timeout(CLIENT_TIMEOUT_MS)])
    const headers = { 'content-type': 'application/json' }
    const post = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body), headers }
    return fetch(`${server.origin}${path}`, { ...post, signal }).then(
      async (response) => [response.status, await response.text()] as const,
      () => [0, 'no response'] as const,
    )
  }
  await run({ carrier, request, abort: () => controller.abort() })
  if ('close' in shipping && typeof shipping.close === 'function') await shipping.close()
}

const page = '/shipping/10115?grams=500'
const parcel = { postcode: '10115', grams: 500 }
const guess = [200, '{"cents":990,"isEstimate":true}']

for (const name of Object.keys(frameworks)) {
  suite(name, () => {
    test('with a handwritten client, an unresponsive carrier blocks every customer', async () => {
      await withShop(
        name,
        { mode: 'unresponsive', createShipping: shippingWithFetch },
        async ({ carrier, request, abort }) => {
          const pages = Array.from({ length: CUSTOMERS }, async () => request(page))
          await eventually(() => carrier.inFlight.peak >= CUSTOMERS)
          await sleep(BLOCKED_MS)
          abort()
          assert.deepEqual(
            await Promise.all(pages),
            Array.from({ length: CUSTOMERS }, () => [0, 'no response']),
          )
          assert.equal(carrier.inFlight.peak, CUSTOMERS)
        },
      )
    })

    test('with an edge, every customer gets a page in time and the carrier has at most 16 requests in flight', async () => {
      await withShop(
        name,
        { mode: 'unresponsive', createShipping: shippingWithEdge },
        async ({ carrier, request }) => {
          const all = Array.from({ length: CUSTOMERS }, async (_, index) =>
            request(`/shipping/10115?grams=${index + 1}`),
          )
          assert.deepEqual(
            await Promise.all(all),
            Array.from({ length: CUSTOMERS }, () => guess),
          )
          assert.ok(
            carrier.inFlight.peak <= IN_FLIGHT_MAX,
            `${carrier.inFlight.peak} concurrent requests`,
          )
        },
      )
    })

    test('with a wrapped `fetch`, every customer gets a response in time and requests to the carrier are limited', async () => {
      await withShop(
        name,
        { mode: 'unresponsive', createShipping: shippingWithWrappedFetch },
        async ({ carrier, request }) => {
          const pages = await Promise.all(
            Array.from({ length: CUSTOMERS }, async () => request(page)),
          )
          assert.ok(pages.every(([status]) => status >= 500))
          // A new request can arrive before the carrier notices that an earlier one was aborted.
          assert.ok(
            carrier.inFlight.peak <= 2 * IN_FLIGHT_MAX,
            `${carrier.inFlight.peak} concurrent requests`,
          )
        },
      )
    })

    test('with a handwritten client, a lost response ships a second parcel', async () => {
      await withShop(
        name,
        { mode: 'lossy', createShipping: shippingWithFetch },
        async ({ carrier, request }) => {
          const [status] = await request('/orders/o1/parcel', parcel)
          assert.deepEqual([status, carrier.shipped], [200, ['o1', 'o1']])
        },
      )
    })

    test('with an edge, only one parcel ships, however often the request is repeated', async () => {
      await withShop(
        name,
        { mode: 'lossy', createShipping: shippingWithEdge },
        async ({ carrier, request }) => {
          const first = await request('/orders/o1/parcel', parcel)
          const again = await request('/orders/o1/parcel', parcel)
          assert.deepEqual([first[0], carrier.shipped], [200, ['o1']])
          assert.deepEqual(again, first)
        },
      )
    })

    test('an invalid response breaks the page with a handwritten client, but an edge uses the fallback', async () => {
      await withShop(
        name,
        { mode: 'malformed', createShipping: shippingWithFetch },
        async ({ request }) => assert.equal((await request(page))[0], 500),
      )
      await withShop(
        name,
        { mode: 'malformed', createShipping: shippingWithEdge },
        async ({ request }) => assert.deepEqual(await request(page), guess),
      )
    })

    test('input that violates the OpenAPI document is not sent', async () => {
      await withShop(
        name,
        { mode: 'healthy', createShipping: shippingWithEdge },
        async ({ carrier, request }) => {
          const [status, body] = await request('/shipping/nowhere?grams=-1')
          assert.deepEqual([status, /HF_INPUT_INVALID/.test(body)], [400, true])
          assert.equal(carrier.inFlight.peak, 0)
          // On a loaded machine, a quote can miss its deadline and fall back to the estimate.
          let quote: unknown
          await eventually(async () => {
            quote = await request(page)
            return !isDeepStrictEqual(quote, guess)
          })
          assert.deepEqual(quote, [200, '{"cents":490,"isEstimate":false}'])
        },
      )
    })
  })
}
