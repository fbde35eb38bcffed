/**
 * The type of `response`, with which a handler adds headers and cookies to a public response.
 */
import type { Duration } from '../../core/base/time/duration.ts'

/**
 * Sets headers and cookies for clients of the public route. Headers and cleared cookies are sent with
 * the output or the business error, and are stored and replayed with it. Everything is discarded if
 * the handler throws or the commit fails, and internal callers receive none of it.
 *
 * An invalid name or value throws, which rolls the transaction back. Headers and cookies together
 * may have 8 KiB.
 */
export interface HttpResponse {
  /**
   * Sets a header, such as `Location` or `Cache-Control`. The value must be printable ASCII. Headers
   * that Holdfast writes itself, such as `Content-Type` and those of CORS, cannot be set.
   */
  readonly setHeader: (name: string, value: string) => void
  /**
   * Adds a `Set-Cookie` header. Characters that a cookie cannot contain are percent-encoded. The cookie
   * is never stored, so a command sends it neither with a replayed response nor with a business error.
   */
  readonly setCookie: (name: string, value: string, options?: CookieOptions) => void
  /** Deletes a cookie. `path` and `domain` must be those with which it was set. */
  readonly clearCookie: (name: string, options?: Omit<CookieOptions, 'maxAge'>) => void
}

/** The attributes of a cookie (RFC 6265). */
export interface CookieOptions {
  /** How long the browser keeps the cookie. @defaultValue until the browser closes */
  readonly maxAge?: Duration
  /** @defaultValue '/' */
  readonly path?: string
  /** @defaultValue only the host that set the cookie */
  readonly domain?: string
  /** Hides the cookie from scripts. @defaultValue true */
  readonly httpOnly?: boolean
  /** Restricts the cookie to HTTPS. Most browsers also send it to localhost. @defaultValue true */
  readonly secure?: boolean
  /** `'none'` also sends the cookie from other sites, and requires `secure`. @defaultValue 'lax' */
  readonly sameSite?: 'strict' | 'lax' | 'none'
}
