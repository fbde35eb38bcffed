/**
 * Rejects cross-site request forgery.
 *
 * A page on any site can make a browser send a POST with its cookies and without a CORS preflight,
 * as long as the content type is not JSON. Such a request can carry a whole input in a form or in
 * the query string. Browsers say where a request comes from in `Sec-Fetch-Site` and `Origin`, which
 * pages cannot set. A request with neither header does not come from a current browser.
 *
 * Source: the Fetch Metadata section of OWASP's CSRF Prevention Cheat Sheet.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Cors } from '../../model/http-api.ts'
import { header } from '../../../core/http/headers.ts'

type Headers = Readonly<Record<string, string>>

/** The content types that need no preflight, and the absence of one. */
const UNCHECKED_TYPE =
  /^\s*($|;|text\/plain|multipart\/form-data|application\/x-www-form-urlencoded)/i

/** @throws HF_ORIGIN_FORBIDDEN (effect none) if an untrusted page caused the request. */
export function assertNotForged(
  method: string,
  headers: Headers,
  cors: Cors | undefined,
  trustedOrigins: () => readonly string[],
): void {
  if (method !== 'POST' || !UNCHECKED_TYPE.test(headers[header.contentType] ?? '')) return
  if (isSameOrigin(headers) || isTrusted(headers, cors)) return
  if (trustedOrigins().some((origin) => origin === headers['origin'])) return
  throw new HoldfastError('HF_ORIGIN_FORBIDDEN', {
    detail: 'a page on another origin sent this request without a CORS preflight',
  })
}

function isSameOrigin({ 'sec-fetch-site': site, origin, host }: Headers): boolean {
  if (site !== undefined) return site === 'same-origin' || site === 'none'
  return origin === undefined || (host !== undefined && URL.parse(origin)?.host === host)
}

/** `'*'` opens the API to every page, but not with credentials that the browser adds by itself. */
function isTrusted(
  { origin, cookie, authorization = '' }: Headers,
  cors: Cors | undefined,
): boolean {
  if (cors === undefined || origin === undefined) return false
  const hasCredentials =
    cookie !== undefined || /^(basic|digest|negotiate|ntlm) /i.test(authorization)
  if (hasCredentials && !cors.credentials) return false
  return cors.origins === '*' || cors.origins.includes(origin)
}
