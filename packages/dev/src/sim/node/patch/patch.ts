/**
 * The description of one global property that the simulator replaces.
 */

/** A property to replace, with either a fixed value or a getter. */
export type Patch = { readonly target: object; readonly key: string | symbol } & (
  | { readonly value: unknown }
  | { readonly get: () => unknown }
)
