/**
 * The description of one global property that the simulator replaces.
 */

/** A property to replace, with either a fixed value or a getter. */
export type Patch = { readonly target: object; readonly key: string | symbol } & (
  | { readonly value: unknown }
  | { readonly get: () => unknown }
)

/** Replaces the property, and returns a function that restores it. */
export function applyPatch({ target, key, ...replacement }: Patch): () => void {
  const original = Object.getOwnPropertyDescriptor(target, key)
  Object.defineProperty(target, key, {
    configurable: true,
    enumerable: original?.enumerable ?? false,
    ...('value' in replacement ? { ...replacement, writable: true } : replacement),
  })
  return () => {
    if (original === undefined) Reflect.deleteProperty(target, key)
    else Object.defineProperty(target, key, original)
  }
}
