/**
 * Collects the headers and cookies that a handler sets through `response`.
 *
 * Invariant: a name or value is checked when it is set, inside the transaction. A response that
 * could not be sent, or that would contain an injected header, is therefore never committed.
 */
import { HTTP_TOKEN } from '../../../calls/model/http-route.ts'
import type { HttpResponse } from '../../model/http-response.ts'
import type { HttpRoute } from '../../../calls/model/contract.ts'
import { formatCookie } from './cookies.ts'

/** The parts of a public response other than its body. */
export interface ResponseHead {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly cookies?: readonly string[]
  /** The receipts of a command's events. Internal callers receive these too. */
  readonly receipts?: readonly string[]
}

/** Common proxies and clients reject responses with much larger headers. */
const HEAD_BYTES_MAX = 8_192

/** Headers that belong to Holdfast's protocol, to CORS, to the connection or to the body's format. */
const RESERVED =
  /^(holdfast-.*|access-control-.*|ratelimit(-policy)?|idempotency-replayed|traceparent|content-(type|length|encoding)|connection|keep-alive|transfer-encoding|trailer|upgrade|set-cookie|__proto__)$/

/** The headers and cookies of one run of a handler. */
export class ResponseHeadBuilder implements HttpResponse {
  #headers: Map<string, string> | undefined
  #cookies: readonly string[] | undefined

  readonly setHeader: HttpResponse['setHeader'] = (name, value) => {
    const key = name.toLowerCase()
    if (!HTTP_TOKEN.test(name)) throw new TypeError('the name of a header must be an HTTP token')
    if (RESERVED.test(key)) {
      const fix = key === 'set-cookie' ? 'Use response.setCookie' : 'Holdfast manages it'
      throw new TypeError(`the header '${key}' cannot be set. ${fix}`)
    }
    if (typeof value !== 'string' || !/^[\t\x20-\x7e]*$/.test(value))
      throw new TypeError(`the header '${key}' must be printable ASCII. Use encodeURIComponent`)
    this.#headers = (this.#headers ?? new Map<string, string>()).set(key, value.trim())
  }

  readonly setCookie: HttpResponse['setCookie'] = (name, value, options) => {
    this.#cookies = [...(this.#cookies ?? []), formatCookie(name, value, options)]
  }

  readonly clearCookie: HttpResponse['clearCookie'] = (name, options) => {
    this.#cookies = [...(this.#cookies ?? []), `${formatCookie(name, '', options)}; Max-Age=0`]
  }

  /** The values of `Set-Cookie`, if there are any. */
  get cookies(): readonly string[] | undefined {
    return this.#cookies
  }

  /** True if the handler has set nothing. */
  get isEmpty(): boolean {
    return this.#headers === undefined && this.#cookies === undefined
  }

  /**
   * Returns the head that may be stored, which has no cookie with a value.
   *
   * @throws RangeError if the headers and cookies are too large.
   */
  build(status: number): ResponseHead {
    const headers = Object.fromEntries(this.#headers ?? [])
    const cookies = this.#cookies ?? []
    const bytes = [...Object.entries(headers).flat(), ...cookies].join(': ').length
    if (bytes > HEAD_BYTES_MAX)
      throw new RangeError(
        `the response headers have ${bytes} bytes. The limit is ${HEAD_BYTES_MAX}`,
      )
    return { status, headers, cookies: keepRemovals(cookies) }
  }
}

/** Returns the cookies without a value, such as those of `clearCookie`. They cannot be credentials. */
export function keepRemovals(cookies: readonly string[] = []): readonly string[] {
  return cookies.filter((cookie) => /^[^=]+=;/.test(cookie))
}

/**
 * Returns the headers that keep a cache from giving one client's response to another. They replace
 * those of the handler.
 */
export function restrictCaching(
  route: HttpRoute | undefined,
  head: ResponseHead | undefined,
): Readonly<Record<string, string>> {
  const { 'cache-control': caching, vary } = head?.headers ?? {}
  const setsCookie = (head?.cookies?.length ?? 0) > 0
  const inputs = Object.values(route?.headers ?? {}).flatMap((name) => name ?? [])
  if (route?.cookies !== undefined) inputs.push('cookie')
  if (!setsCookie && inputs.length === 0) return {}
  const allowed = setsCookie && caching !== undefined ? toPrivate(caching) : caching
  return {
    'cache-control': allowed ?? 'no-store',
    ...(inputs.length === 0 ? {} : { vary: addToList(vary, inputs) }),
  }
}

/** A shared cache would store `Set-Cookie` with the response (RFC 9111, section 7.3). */
function toPrivate(caching: string): string {
  if (caching === 'no-store') return caching
  const kept = caching.split(',').filter((each) => !/^\s*(public|s-maxage)\b/i.test(each))
  return addToList(undefined, ['private', ...kept])
}

/** Adds names to a comma-separated list of header names, without duplicates. */
export function addToList(list: string | undefined, names: readonly string[]): string {
  const all = [...(list?.split(',') ?? []), ...names].map((name) => name.trim().toLowerCase())
  return [...new Set(all)].join(', ')
}
