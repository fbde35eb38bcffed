/**
 * Derives a display name from a key function: `(order) => order.orderId` is named "orderId".
 *
 * The name comes from the function's source text, which is all that is available without calling
 * it.
 */

/** Returns the name of the field that the function reads, or `'key'` if it does anything else. */
export function keyName(keyFunction: (input: never) => string): string {
  const text = keyFunction.toString()
  const [, dotted] = /^\(?\s*(?:\w+)\s*\)?\s*=>\s*\w+\.(\w+)$/.exec(text) ?? []
  const [, destructured, body] = /^\(\s*\{\s*(\w+)\s*\}\s*\)\s*=>\s*(\w+)$/.exec(text) ?? []
  if (dotted !== undefined) return dotted
  return destructured !== undefined && destructured === body ? destructured : 'key'
}
