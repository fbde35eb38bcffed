/**
 * `fetch` over the simulated network, for code that calls its neighbours by itself.
 *
 * It follows redirects and fails with the codes that Node's own has, because programs ask again by them.
 */
import { isHoldfastError, withDeadline } from 'holdfast/internal'
import { type Actor, currentActor, never } from '../current-process.ts'
import { checkNetworkAccess } from '../verdict/handler-failures.ts'
import type { Patch } from './install.ts'

const realFetch = globalThis.fetch

/** The largest answer that a program's own `fetch` gets, in bytes. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024

/** How long Node's own `fetch` waits for the head of an answer, in ms. */
const ANSWER_MS_MAX = 300_000

/** Statuses whose answers cannot have a body. */
const WITHOUT_BODY = new Set([101, 204, 205, 304])

/** How often an answer may lead elsewhere, as in Node. */
const REDIRECTS_MAX = 20
const REDIRECTS = new Set([301, 302, 303, 307, 308])

/** Headers that go with a body, and those that are for one origin alone. */
const OF_BODY = ['content-type', 'content-length', 'content-encoding', 'content-language']
const OF_ORIGIN = ['authorization', 'cookie', 'proxy-authorization', 'host']

/** What is replaced, and by what. */
export function fetchPatches(): readonly Patch[] {
  return [{ target: globalThis, key: 'fetch', value: simulatedFetch }]
}

async function simulatedFetch(
  input: string | URL | Request,
  init?: RequestInit,
): Promise<Response> {
  const actor = currentActor()
  if (actor === undefined) return realFetch(input, init)
  if (actor.isDead) return never()
  let request = new Request(input, init)
  checkNetworkAccess(actor, request.url)
  for (let redirects = 0; ; redirects += 1) {
    // oxlint-disable-next-line no-await-in-loop -- each answer says where to ask next.
    const body = await bodyOf(request)
    // oxlint-disable-next-line no-await-in-loop -- as above.
    const response = await send(actor, request, body)
    const location = REDIRECTS.has(response.status) ? response.headers.get('location') : null
    if (location === null || request.redirect === 'manual') {
      const facts = { url: { value: request.url }, redirected: { value: redirects > 0 } }
      return Object.defineProperties(response, facts)
    }
    if (request.redirect === 'error') throw failed(new Error('unexpected redirect'))
    if (redirects === REDIRECTS_MAX) throw failed(new Error('redirect count exceeded'))
    request = redirected(request, { status: response.status, location, body })
  }
}

async function bodyOf(request: Request): Promise<Uint8Array<ArrayBuffer> | undefined> {
  return request.body === null ? undefined : new Uint8Array(await request.arrayBuffer())
}

/** The request that a redirect asks for. Some become a GET, for which there is no body. */
function redirected(
  before: Request,
  answer: {
    readonly status: number
    readonly location: string
    readonly body: Uint8Array<ArrayBuffer> | undefined
  },
): Request {
  const { status, location, body } = answer
  const { method, signal } = before
  const url = new URL(location, before.url)
  const headers = new Headers(before.headers)
  const isGet = method !== 'HEAD' && (status === 303 || (status < 303 && method === 'POST'))
  if (isGet) for (const name of OF_BODY) headers.delete(name)
  if (url.origin !== new URL(before.url).origin) for (const name of OF_ORIGIN) headers.delete(name)
  const rest = isGet ? { method: 'GET' } : { method, body: body ?? null }
  return new Request(url, { headers, signal, ...rest })
}

async function send(
  actor: Actor,
  request: Request,
  body: Uint8Array | undefined,
): Promise<Response> {
  const { origin, pathname, search } = new URL(request.url)
  const late = (): Error => coded('UND_ERR_HEADERS_TIMEOUT', `no answer within ${ANSWER_MS_MAX} ms`)
  const timed = withDeadline(actor.world.timers, ANSWER_MS_MAX, late, request.signal)
  try {
    const {
      status,
      headers,
      body: bytes,
    } = await actor.world.network.send(origin, {
      method: request.method,
      path: pathname + search,
      headers: Object.fromEntries(request.headers),
      body,
      signal: timed.signal,
      answerBytesMax: ANSWER_BYTES_MAX,
    })
    const content = WITHOUT_BODY.has(status) ? null : Uint8Array.from(bytes)
    return new Response(content, { status, headers: { ...headers } })
  } catch (cause) {
    if (request.signal.aborted) throw request.signal.reason
    throw failed(cause)
  } finally {
    timed.release()
  }
}

/** What Node's own `fetch` throws, whatever it was. */
function failed(cause: unknown): TypeError {
  if (!isHoldfastError(cause)) return new TypeError('fetch failed', { cause })
  const known: unknown = Reflect.get(Object(cause.cause) as object, 'code')
  const usual = cause.effect === 'none' ? 'ECONNREFUSED' : 'ECONNRESET'
  const code = typeof known === 'string' ? known : usual
  return new TypeError('fetch failed', { cause: coded(code, `${code}: ${cause.message}`) })
}

function coded(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
