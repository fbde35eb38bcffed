/**
 * Keeps the text of a long statement. A connection finds its prepared statement by that text, and a new string would
 * have to be built, hashed and compared on every call.
 */

/** Returns a function that builds the text once for each table. */
export function memoize<Kind extends { readonly table: string }>(
  build: (kind: Kind) => string,
): (kind: Kind) => string {
  const texts = new Map<string, string>()
  return (kind) => texts.getOrInsertComputed(kind.table, () => build(kind))
}
