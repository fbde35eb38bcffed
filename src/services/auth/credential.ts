/**
 * Finds a credential in the headers of a request, and detects requests that a browser sent for
 * another site.
 */
import type { SecurityScheme } from '../model/authenticator.ts'

type Headers = Readonly<Record<string, string | undefined>>

/** Returns the credential that the scheme describes, or `undefined` if the request has none. */
export function readCredential(scheme: SecurityScheme, headers: Headers): string | undefined {
  if (scheme.type === 'http') {
    const [, name, token] = /^(\S+) +(\S.*)$/.exec(headers['authorization'] ?? '') ?? []
    return name?.toLowerCase() === scheme.scheme.toLowerCase() ? token : undefined
  }
  if (scheme.in === 'header') return headers[scheme.name] || undefined
  const prefix = `${scheme.name}=`
  const values = (headers['cookie'] ?? '')
    .split(';')
    .map((pair) => pair.trim())
    .filter((pair) => pair.startsWith(prefix))
  // A sibling subdomain can add a second cookie with this name, and nothing says which one is ours.
  if (new Set(values).size !== 1) return undefined
  const value = decodeCookieValue(values[0]?.slice(prefix.length) ?? '')
  // PostgreSQL rejects a NUL, so looking the session up would fail with a server error.
  return value === '' || value.includes('\0') ? undefined : value
}

/** Removes the optional quotes of a cookie's value, and reverses the encoding of `setCookie`. */
export function decodeCookieValue(sent: string): string {
  const text = sent.replace(/^"(.*)"$/, '$1')
  try {
    return decodeURIComponent(text)
  } catch {
    // Another application may have set the cookie without percent-encoding it.
    return text
  }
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
