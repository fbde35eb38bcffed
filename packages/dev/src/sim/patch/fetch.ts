/**
 * An implementation of `fetch` over the simulated network, for code that calls its dependencies
 * directly.
 *
 * It follows redirects and fails with the same error codes as Node.js, because programs use those
 * codes to decide whether to retry.
 */
import { isHoldfastError, toFetchResponse, withDeadline } from 'holdfast/internal'
import { type ExecutionContext, currentExecutionContext, never } from '../current-process.ts'
import { checkNetworkAccess } from '../verdict/handler-failures.ts'
import type { Patch } from './patch.ts'

const realFetch = globalThis.fetch

/** The maximum size of a response body, in bytes. */
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024

/** How long `fetch` in Node.js waits for the response headers, in ms. */
const HEADERS_TIMEOUT_MS = 300_000

/** The maximum number of redirects, as in Node.js. */
const REDIRECTS_MAX = 20
const REDIRECT_STATUSES = new Set([301, 302, 303, 307, 308])

/** Headers that a redirect drops when it removes the body or changes the origin, respectively. */
const BODY_HEADERS = ['content-type', 'content-length', 'content-encoding', 'content-language']
const SAME_ORIGIN_HEADERS = ['authorization', 'cookie', 'proxy-authorization', 'host']

/** Returns the patch for the global `fetch`. */
export function fetchPatches(): readonly Patch[] {
  return [{ target: globalThis, key: 'fetch', value: simulatedFetch }]
}

async function simulatedFetch(
  input: string | URL | Request,
  init?: RequestInit,
): Promise<Response> {
  const actor = currentExecutionContext()
  if (actor === undefined) return realFetch(input, init)
  if (actor.isDead) return never()
  let request = new Request(input, init)
  checkNetworkAccess(actor, request.url)
  for (let redirects = 0; ; redirects += 1) {
    // oxlint-disable-next-line no-await-in-loop -- each response determines the next request.
    const body = await readBody(request)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    const response = await send(actor, request, body)
    const location = REDIRECT_STATUSES.has(response.status)
      ? response.headers.get('location')
      : null
    if (location === null || request.redirect === 'manual') {
      const descriptors = { url: { value: request.url }, redirected: { value: redirects > 0 } }
      return Object.defineProperties(response, descriptors)
    }
    if (request.redirect === 'error') throw createFetchError(new Error('unexpected redirect'))
    if (redirects === REDIRECTS_MAX) throw createFetchError(new Error('redirect count exceeded'))
    request = buildRedirectRequest(request, { status: response.status, location, body })
  }
}

async function readBody(request: Request): Promise<Uint8Array<ArrayBuffer> | undefined> {
  return request.body === null ? undefined : new Uint8Array(await request.arrayBuffer())
}

/** Builds the request that follows a redirect. Some redirects turn it into a GET without a body. */
function buildRedirectRequest(
  previous: Request,
  redirect: {
    readonly status: number
    readonly location: string
    readonly body: Uint8Array<ArrayBuffer> | undefined
  },
): Request {
  const { status, location, body } = redirect
  const { method, signal } = previous
  const url = new URL(location, previous.url)
  const headers = new Headers(previous.headers)
  const isGet = method !== 'HEAD' && (status === 303 || (status < 303 && method === 'POST'))
  if (isGet) for (const name of BODY_HEADERS) headers.delete(name)
  if (url.origin !== new URL(previous.url).origin)
    for (const name of SAME_ORIGIN_HEADERS) headers.delete(name)
  const rest = isGet ? { method: 'GET' } : { method, body: body ?? null }
  return new Request(url, { headers, signal, ...rest })
}

async function send(
  actor: ExecutionContext,
  request: Request,
  body: Uint8Array | undefined,
): Promise<Response> {
  const { origin, pathname, search } = new URL(request.url)
  const createTimeoutError = (): Error =>
    createErrorWithCode('UND_ERR_HEADERS_TIMEOUT', `No response within ${HEADERS_TIMEOUT_MS} ms.`)
  const deadline = withDeadline(
    actor.world.timers,
    HEADERS_TIMEOUT_MS,
    createTimeoutError,
    request.signal,
  )
  try {
    const response = await actor.world.network.send(origin, {
      method: request.method,
      path: pathname + search,
      headers: Object.fromEntries(request.headers),
      body,
      signal: deadline.signal,
      responseBytesMax: RESPONSE_BYTES_MAX,
    })
    return toFetchResponse(request.method, response)
  } catch (cause) {
    if (request.signal.aborted) throw request.signal.reason
    throw createFetchError(cause)
  } finally {
    deadline.release()
  }
}

/** Wraps any failure in the `TypeError` that `fetch` throws in Node.js. */
function createFetchError(cause: unknown): TypeError {
  if (!isHoldfastError(cause)) return new TypeError('fetch failed', { cause })
  const causeCode: unknown = Reflect.get(Object(cause.cause) as object, 'code')
  const defaultCode = cause.effect === 'none' ? 'ECONNREFUSED' : 'ECONNRESET'
  const code = typeof causeCode === 'string' ? causeCode : defaultCode
  return new TypeError('fetch failed', {
    cause: createErrorWithCode(code, `${code}: ${cause.message}`),
  })
}

function createErrorWithCode(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
