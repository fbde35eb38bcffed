/**
 * The interface between the shop and its carrier: get a price and ship a parcel. Each framework
 * serves the same two routes on top of any implementation.
 *
 * ```text
 *   GET  /shipping/:postcode?grams=500   get the shipping price
 *   POST /orders/:orderId/parcel         ship the order
 * ```
 */

/** A price from the carrier, or an estimate if the carrier did not provide one. */
export interface Price {
  readonly cents: number
  readonly isEstimate: boolean
}

/** A parcel to ship. */
export interface Shipment {
  readonly orderId: string
  readonly postcode: string
  readonly grams: number
}

/** A carrier client. `signal` aborts when the customer disconnects. */
export interface Shipping {
  price(postcode: string, grams: number, signal?: AbortSignal): Promise<Price>
  ship(shipment: Shipment, signal?: AbortSignal): Promise<{ readonly parcelId: string }>
}
