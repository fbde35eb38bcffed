/**
 * A carrier client that uses a Holdfast edge. The route handlers do not change.
 *
 * The carrier is an external service. The edge validates every request and response against its
 * contract, `parcels.ts`.
 */
import assert from 'node:assert/strict'
import { createClient, edge } from 'holdfast/services'
import { parcels } from './parcels.ts'
import type { Shipping } from './shipping.ts'

/** A quote falls back to an estimate after 400 ms. A shipment gets up to three attempts. */
export const carrier = edge(parcels, {
  only: ['quote', 'ship'],
  deadline: '2s',
  concurrency: { perInstance: 16, queue: 32 },
  ops: {
    quote: { deadline: '400ms', cache: { maxAge: '1s' }, fallback: { cents: 990, days: null } },
    ship: { retry: { maxAttempts: 3 } },
  },
})

/** Creates the client. Call `close` to close its connections to the carrier. */
export function shippingWithEdge(origin: string): Shipping & { close(): Promise<void> } {
  const call = createClient({
    urls: { parcels: origin },
    name: 'shop',
    external: ['parcels'],
  })
  return {
    async price(postcode, grams, signal) {
      const outcome = await call.outcome(carrier.quote, { postcode, grams }, { signal })
      if (outcome.kind === 'ok') return { cents: outcome.value.cents, isEstimate: outcome.degraded }
      assert(outcome.kind !== 'refused', 'the carrier contract declares no refusals')
      throw outcome.error
    },
    // The key is derived from the order ID, so repeated calls for an order ship one parcel.
    ship: async (shipment, signal) =>
      call(carrier.ship, shipment, { idempotencyKey: `parcel-${shipment.orderId}`, signal }),
    close: async () => call.close(),
  }
}
