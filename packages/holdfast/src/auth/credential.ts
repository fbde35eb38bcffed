/**
 * Finds a credential in the headers of a request, and detects requests that a browser sent for
 * another site.
 */
import type { SecurityScheme } from '../model/index.ts'

type Headers = Readonly<Record<string, string | undefined>>

/** Returns the credential that the scheme describes, or `undefined` if the request has none. */
export function readCredential(scheme: SecurityScheme, headers: Headers): string | undefined {
  if (scheme.type === 'http') return /^bearer +(\S.*)$/i.exec(headers['authorization'] ?? '')?.[1]
  if (scheme.in === 'header') return headers[scheme.name] || undefined
  const prefix = `${scheme.name}=`
  const values = (headers['cookie'] ?? '')
    .split(';')
    .map((pair) => pair.trim())
    .filter((pair) => pair.startsWith(prefix))
  // A sibling subdomain can add a second cookie with this name, and nothing says which one is ours.
  return new Set(values).size === 1 ? values[0]?.slice(prefix.length) || undefined : undefined
}

/**
 * Returns true if a browser may have sent the request for a page of an untrusted origin. Pages
 * cannot set `Sec-Fetch-Site` or `Origin`, so no CSRF token is needed.
 *
 * @see W3C Fetch Metadata Request Headers; `CrossOriginProtection` in Go's `net/http`
 */
export function isCrossOrigin(
  { method, headers }: { readonly method: string; readonly headers: Headers },
  trustedOrigins: readonly string[],
): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers
  if (origin !== undefined && trustedOrigins.includes(origin)) return false
  if (site !== undefined) return site !== 'same-origin'
  if (origin !== undefined) return host === undefined || URL.parse(origin)?.host !== host
  // Browsers send `Origin` with every other method, so only a program can omit it there.
  return method === 'GET' || method === 'HEAD'
}
