/**
 * Keeps the text of a long statement. A connection finds its prepared statement by that text, and a new string would
 * have to be built, hashed and compared on every call.
 */

/** Returns a function that builds its result once for each table. */
export function memoize<Kind extends { readonly table: string }, Result = string>(
  build: (kind: Kind) => Result,
): (kind: Kind) => Result {
  const results = new Map<string, Result>()
  return (kind) => results.getOrInsertComputed(kind.table, () => build(kind))
}
