/**
 * Checks and serializes what the handler of an idempotent route returns. This happens before the commit, because a
 * stored response that cannot be sent would fail every retry.
 */
import { isUtf8 } from 'node:buffer'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { HoldfastError } from '../base/errors/error.ts'
import { isError } from '../base/errors/is-error.ts'
import { hasMethods } from '../db/sql-clients/members.ts'
import { TooLargeError } from '../model/serialization/size.ts'
import { BODY_BYTES_MAX, type Exchange, type SerializedResponse } from './exchange.ts'

/** The response of an idempotent route. For a standard `Request`, it can be a `Response` with a text body. */
export interface RouteResponse {
  /** From 200 to 599. A status that is set on the framework's own object has no effect. */
  readonly status: number
  /** Sent as JSON, of at most 1 MiB. A string is sent as it is if `headers` has a `content-type`. @defaultValue none */
  readonly body?: unknown
  /**
   * Stored and replayed, unlike those that are set on the framework's own object. `set-cookie` is never stored. For a
   * standard `Request`, only the first response has it, and otherwise it is refused.
   */
  readonly headers?: Readonly<Record<string, string | readonly string[]>> | Headers | undefined
}

const FIELDS = new Set(['status', 'body', 'headers'])
const WITHOUT_BODY = new Set([204, 205, 304])

/** `NextResponse` copies its cookies into this header, which Next.js never sends. */
const NEXT_COOKIES = 'x-middleware-set-cookie'

/** @throws HF_HANDLER_FAILED (effect none), or the TypeError of an invalid header or of a value that is not JSON. */
export async function serializeResponse(
  exchange: Exchange,
  result: unknown,
): Promise<SerializedResponse> {
  if (exchange.isSent()) throw invalidResponse('was sent before the commit')
  const returned =
    exchange.acceptsResponse === true && isResponse(result) ? await readResponse(result) : result
  // The tag rules out a `Response` and an array, whose own keys say nothing.
  const isObject = Object.prototype.toString.call(returned) === '[object Object]'
  if (!isObject || Object.keys(Object(returned)).some((name) => !FIELDS.has(name)))
    throw invalidResponse('is not an object with `status` and, at most, `body` and `headers`')
  const { status, body, headers: given = {} }: RouteResponse = Object(returned)
  if (!Number.isInteger(status) || status < 200 || status > 599)
    throw invalidResponse('has no `status` from 200 to 599')
  const headers: Record<string, string | readonly string[]> = {}
  for (const [name, value] of listHeaders(given)) {
    validateHeaderName(name)
    for (const each of [value].flat()) validateHeaderValue(name, each)
    if (name.toLowerCase() === 'set-cookie') addCookies(exchange, [value].flat())
    else headers[name.toLowerCase()] = value
  }
  if (body === undefined || WITHOUT_BODY.has(status)) return { status, headers, body: '' }
  if (
    body instanceof Uint8Array ||
    ['arrayBuffer', 'pipe', 'pipeTo', 'then'].some((each) => hasMethods(body, each))
  )
    throw invalidResponse('has bytes, a stream or a promise as its body')
  const isText = typeof body === 'string' && 'content-type' in headers
  headers['content-type'] ??= 'application/json; charset=utf-8'
  const text = isText
    ? body
    : await serializeBody(exchange, body, status, String(headers['content-type']))
  if (exchange.isSent()) throw invalidResponse('was sent by a hook before the commit')
  if (text.length > BODY_BYTES_MAX || Buffer.byteLength(text) > BODY_BYTES_MAX) throw tooLarge()
  return { status, headers, body: text }
}

/**
 * Returns the error with which a route fails if its handler throws. Next.js, Remix and SvelteKit send a thrown redirect
 * or `Response` to the client, which would then take the writes that were rolled back for a success.
 */
export function refuseThrownSuccess(thrown: unknown): unknown {
  const { status, digest }: { status?: unknown; digest?: unknown } = Object(thrown)
  const isSuccess = isError(thrown)
    ? typeof digest === 'string' && digest.startsWith('NEXT_REDIRECT')
    : typeof status === 'number' && status < 400
  if (!isSuccess) return thrown
  return invalidResponse(
    'was thrown, as `redirect()` does, instead of returned',
    "Return it, as in `return { status: 303, headers: { location: '/orders' } }`.",
  )
}

function isResponse(value: unknown): value is Response {
  return hasMethods(value, 'clone', 'arrayBuffer')
}

async function readResponse(response: Response): Promise<RouteResponse> {
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of response.body ?? []) {
    length += chunk.length
    if (length > BODY_BYTES_MAX) throw tooLarge()
    chunks.push(chunk)
  }
  const bytes = Buffer.concat(chunks)
  if (!isUtf8(bytes))
    throw invalidResponse(
      'has a body that is not UTF-8 text',
      'Store the data elsewhere, and respond with its ID or its URL.',
    )
  const { status } = response
  const headers = new Headers(response.headers)
  headers.delete(NEXT_COOKIES)
  if (length === 0) return { status, headers }
  // Without a type, the text would be serialized as a JSON string.
  if (!headers.has('content-type')) headers.set('content-type', 'application/octet-stream')
  return { status, headers, body: bytes.toString() }
}

function addCookies(exchange: Exchange, cookies: readonly string[]): void {
  if (exchange.addCookie === undefined)
    throw invalidResponse(
      'has a cookie, which would be stored and replayed',
      "Set it on the framework's own object, as with `res.cookie`. " +
        'Only the first response then has it, and only after a commit.',
    )
  for (const cookie of cookies) exchange.addCookie(cookie)
}

async function serializeBody(
  exchange: Exchange,
  body: unknown,
  status: number,
  contentType: string,
): Promise<string> {
  try {
    return await exchange.serialize(body, status, contentType)
  } catch (error) {
    throw error instanceof TooLargeError ? tooLarge() : error
  }
}

function tooLarge(): HoldfastError {
  return invalidResponse(
    `has more than ${BODY_BYTES_MAX} bytes, which is the limit`,
    'Store the data elsewhere, and respond with its ID or its URL.',
  )
}

function listHeaders(given: object): (readonly [string, string | readonly string[]])[] {
  if (!(Symbol.iterator in Object(given))) return Object.entries(given)
  if (!hasMethods(given, 'getSetCookie'))
    throw invalidResponse('has `headers` that are neither a plain object nor a `Headers`')
  // The method identifies the class in any realm.
  return [...(given as Headers)]
}

function invalidResponse(
  problem: string,
  fix = 'Return the response, as in `return { status: 201, body: order }`. Holdfast sends it after the commit.',
): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `the response of \`respondOnce\` ${problem}, so the transaction was rolled back`,
    fix,
  })
}
