/**
 * A carrier client written with plain `fetch` and a retry loop.
 *
 * It has no deadline, concurrency limit or idempotency key. An unresponsive carrier blocks every
 * customer request, and a lost response ships a second parcel.
 */
import type { Price, Shipment, Shipping } from './shipping.ts'

const MAX_ATTEMPTS = 3

/**
 * Creates the client. `send` can be any function with the signature of `fetch` (see
 * `with-wrapped-fetch.ts`).
 */
export function shippingWithFetch(origin: string, send: typeof fetch = fetch): Shipping {
  return {
    async price(postcode, grams): Promise<Price> {
      const response = await send(`${origin}/quotes/${postcode}?grams=${grams}`)
      const { cents }: { readonly cents: number } = JSON.parse(await response.text())
      return { cents, isEstimate: false }
    },
    async ship(shipment: Shipment): Promise<{ readonly parcelId: string }> {
      for (let attempt = 1; ; attempt += 1) {
        try {
          return await postShipment(`${origin}/parcels`, shipment, send)
        } catch (error) {
          if (attempt === MAX_ATTEMPTS) throw error
        }
      }
    },
  }
}

async function postShipment(
  url: string,
  shipment: Shipment,
  send: typeof fetch,
): Promise<{ readonly parcelId: string }> {
  const response = await send(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(shipment),
  })
  if (!response.ok) throw new Error(`the carrier returned status ${response.status}`)
  return JSON.parse(await response.text())
}
