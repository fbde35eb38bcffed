/**
 * Reads the `Cookie` header and writes `Set-Cookie` (RFC 6265).
 */
import { decodeCookieValue } from '../../auth/credential.ts'
import type { CookieOptions } from '../../model/http-response.ts'
import { describeUnknownOption } from '../../../core/model/options.ts'
import { HTTP_TOKEN } from '../../../calls/model/http-route.ts'
import { durationMs } from '../../../core/base/time/duration.ts'

/** Returns the first cookie with this name, which is the one with the most specific path. */
export function readCookie(header: string | undefined, name: string): string | undefined {
  const pair = header
    ?.split(';')
    .map((each) => each.trim())
    .find((each) => each.startsWith(`${name}=`))
  return pair === undefined ? undefined : decodeCookieValue(pair.slice(name.length + 1))
}

/** The percent sign, and what a cookie value cannot contain. A base64 token stays unchanged. */
const NEEDS_ENCODING = /[^\x21-\x7e]|["%,;\\]/gu

const OPTIONS = ['maxAge', 'path', 'domain', 'httpOnly', 'secure', 'sameSite']
const SAME_SITE = new Map([
  ['strict', 'Strict'],
  ['lax', 'Lax'],
  ['none', 'None'],
])

/** Browsers drop a cookie whose name and value are longer. */
const PAIR_BYTES_MAX = 4_096

/**
 * Formats a `Set-Cookie` value.
 *
 * @throws TypeError if the cookie is malformed or a browser would drop it.
 */
export function formatCookie(name: string, value: string, options: CookieOptions = {}): string {
  if (!HTTP_TOKEN.test(name)) throw new TypeError('the name of a cookie must be an HTTP token')
  const { maxAge, path = '/', domain, httpOnly = true, secure = true, sameSite = 'lax' } = options
  const pair = `${name}=${value.replaceAll(NEEDS_ENCODING, encodeURIComponent)}`
  const problem =
    pair.length > PAIR_BYTES_MAX
      ? `it has ${pair.length} bytes, but browsers keep at most ${PAIR_BYTES_MAX}`
      : findProblem(name, options)
  if (problem !== undefined) throw new TypeError(`the cookie '${name}' is invalid: ${problem}`)
  return [
    pair,
    ...(maxAge === undefined ? [] : [`Max-Age=${Math.ceil(durationMs(maxAge) / 1_000)}`]),
    ...(domain === undefined ? [] : [`Domain=${domain}`]),
    `Path=${path}`,
    ...(httpOnly ? ['HttpOnly'] : []),
    ...(secure ? ['Secure'] : []),
    `SameSite=${SAME_SITE.get(sameSite)}`,
  ].join('; ')
}

function findProblem(name: string, options: CookieOptions): string | undefined {
  const { path = '/', domain, secure = true, sameSite = 'lax' } = options
  if (!/^\/[\x21-\x3a\x3c-\x7e]*$/.test(path))
    return 'path must start with a slash and be printable ASCII without spaces or semicolons'
  if (domain !== undefined && !/^[a-z\d.-]+$/i.test(domain)) return 'domain must be a host name'
  if (!SAME_SITE.has(sameSite)) return "sameSite must be 'strict', 'lax' or 'none'"
  if (!secure && (sameSite === 'none' || /^__(host|secure)-/i.test(name)))
    return 'browsers accept it only with `secure`'
  if (/^__host-/i.test(name) && (domain !== undefined || path !== '/'))
    return 'a __Host- cookie cannot have a domain or a path'
  return describeUnknownOption(options, OPTIONS)
}
