/**
 * The plain `fetch` client, with `wrapFetch` adding a deadline, a concurrency limit and a circuit
 * breaker.
 *
 * This is the smallest step toward adopting Holdfast. An unresponsive carrier no longer blocks
 * customers. Without a contract, however, a lost response still ships a second parcel, and there is
 * no fallback price.
 */
import { wrapFetch } from 'holdfast/calls'
import { shippingWithFetch } from './with-fetch.ts'
import type { Shipping } from './shipping.ts'

export function shippingWithWrappedFetch(origin: string): Shipping {
  return shippingWithFetch(origin, wrapFetch('parcels', { deadline: '400ms', concurrency: 16 }))
}
