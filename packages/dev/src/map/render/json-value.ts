/**
 * The values that the JSON renderers produce.
 */

/** A JSON value. */
export type Json =
  | string
  | number
  | boolean
  | null
  | readonly Json[]
  | { readonly [key: string]: Json }

/** Returns `null` for an unbounded number, because JSON has no Infinity. */
export function bounded(number: number): number | null {
  return Number.isFinite(number) ? number : null
}
