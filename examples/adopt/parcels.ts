/**
 * The contract of the carrier's API.
 */
import { command, contract, query } from 'holdfast/services'
import { z } from 'zod'

const parcel = { postcode: z.string().regex(/^[0-9]{5}$/u), grams: z.int().min(1).max(30_000) }

export const parcels = contract('parcels', {
  /** Returns the price of a parcel to this postcode. */
  quote: query({
    input: z.object(parcel),
    output: z.object({ cents: z.int(), days: z.int().nullish() }),
    http: { route: 'GET /quotes/:postcode' },
  }),
  /** Ships a parcel, once per idempotency key. */
  ship: command({
    input: z.object({ orderId: z.string().min(1), ...parcel }),
    output: z.object({ parcelId: z.string(), status: z.string() }),
    idempotencyKey: 'from-caller',
    http: { route: 'POST /parcels', status: 201, idempotencyHeader: 'Idempotency-Key' },
  }),
})
