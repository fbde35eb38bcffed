/**
 * Deterministic order contents for the load generator and the simulation.
 *
 * Of every 16 baskets, 11 contain a staple and three contain a truffle (only three are in stock).
 * The provider declines to authorize one, and authorizes another but declines to capture it.
 */

/** The body of `POST /orders`. */
export interface Basket {
  readonly sku: string
  readonly quantity: number
}

/** Products that the load generator keeps in stock. */
export const staples = ['apple', 'pear', 'plum'] as const

/** Returns basket number `n`. The same `n` always gives the same basket. */
export function basket(n: number): Basket {
  if (n % 16 === 15) return { sku: 'saffron', quantity: 5 }
  if (n % 16 === 13) return { sku: 'plum', quantity: 13 }
  if (n % 4 === 3) return { sku: 'truffle', quantity: 1 }
  return { sku: staples[n % staples.length] ?? 'apple', quantity: 1 + (n % 4) }
}
