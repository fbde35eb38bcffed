/**
 * Finds JSON references, such as `{ "$ref": "#/a/b" }`, that do not resolve within their document.
 *
 * A schema with an `$id` is a separate document, and its references resolve relative to it.
 */

/** Returns the references in a document that do not resolve. */
export function findBrokenReferences(
  document: unknown,
  root: unknown = document,
): readonly string[] {
  if (typeof document !== 'object' || document === null) return []
  const base = '$id' in document ? document : root
  const own =
    '$ref' in document && typeof document.$ref === 'string' && !resolves(base, document.$ref)
      ? [document.$ref]
      : []
  return [...own, ...Object.values(document).flatMap((each) => findBrokenReferences(each, base))]
}

function resolves(root: unknown, reference: string): boolean {
  if (!reference.startsWith('#')) return false
  let found = root
  for (const key of reference.split('/').slice(1)) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, key)) return false
    found = Reflect.get(found, key)
  }
  return found !== undefined
}
