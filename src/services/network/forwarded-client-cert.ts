/**
 * Parses Envoy's `x-forwarded-client-cert` header.
 *
 * Each proxy appends an element, so only the last one comes from our own sidecar. The caller can
 * write everything before it, including an unclosed quote that would swallow the sidecar's element.
 * The whole header must therefore be well formed.
 */

/** Returns the single URI in the last element, or `undefined` if there is none or several. */
export function parseForwardedClientId(text: string): string | undefined {
  const field = /([A-Za-z]+)=(?:"((?:[^"\\]|\\.)*)"|([^",;]*))(;|, *|$)/y
  let uris: string[] = []
  for (let match = field.exec(text); match !== null; match = field.exec(text)) {
    const [, key = '', quoted, plain = '', separator] = match
    if (key.toUpperCase() === 'URI') uris.push(quoted ?? plain)
    if (separator === '') return uris.length === 1 ? uris[0] : undefined
    if (separator !== ';') uris = []
  }
  return undefined
}
