/**
 * Handles the HTTP requests of the console's pages.
 *
 * Invariants:
 *   H1. A request whose `Host` is not a loopback name is rejected, which defeats DNS rebinding.
 *   H2. A request from another origin is rejected, even from another port of this machine.
 *   H3. Every API request needs the token. It is not a cookie, because a browser would send a cookie
 *       to every port of this machine.
 *   H4. A read-only console accepts no POST.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import {
  type IncomingRequest,
  isHoldfastError,
  Parameters,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import { parseJson } from './admin-client.ts'
import { CHANGE_ROUTES } from './change-routes.ts'
import type { ConsoleContext } from './context.ts'
import { READ_ROUTES } from './read-routes.ts'
import { messageOf, RequestError } from './request-error.ts'
import { type Handler, isReadOnly } from './route.ts'
import { readStaticFile } from './static-files.ts'

const ROUTES = new Map<string, Handler<unknown>>(
  Object.entries({ ...READ_ROUTES, ...CHANGE_ROUTES }),
)
const BODY_BYTES_MAX = 1_048_576

/** Any port is accepted, because an SSH tunnel can change it. */
const LOOPBACK_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d{1,5})?$/i

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
}

/** Creates the handler of the console's port. */
export function createConsoleHandler(context: ConsoleContext, token: string): WireHandler {
  return async (request) => {
    try {
      return await handle(context, token, request)
    } catch (error) {
      if (isHoldfastError(error, 'HF_USAGE') || isHoldfastError(error, 'HF_BODY_TOO_LARGE'))
        return json(400, { error: error.detail })
      return json(error instanceof RequestError ? error.status : 500, { error: messageOf(error) })
    }
  }
}

async function handle(
  context: ConsoleContext,
  token: string,
  request: IncomingRequest,
): Promise<WireResponse> {
  const { host = '', origin, authorization = '' } = request.headers
  if (!LOOPBACK_HOST.test(host))
    throw new RequestError(403, 'The console accepts only the hosts 127.0.0.1 and localhost.')
  if (origin !== undefined && origin !== `http://${host}`)
    throw new RequestError(403, 'The console does not accept requests from other origins.')
  const [path = '', ...query] = request.path.split('?')
  if (request.method === 'GET' && !path.startsWith('/api/')) {
    const { type, body } = await readStaticFile(path)
    return { status: 200, headers: { ...HEADERS, 'content-type': type }, body }
  }
  if (!timingSafeEqual(hash(authorization), hash(`Bearer ${token}`)))
    throw new RequestError(
      401,
      'The token is missing or wrong. Open the URL that the command printed.',
    )
  const handler = ROUTES.get(`${request.method} ${path}`)
  if (handler === undefined) throw new RequestError(404, 'No such route.')
  if (request.method !== 'GET' && isReadOnly(context))
    throw new RequestError(403, 'The console is read-only.')
  // An empty form field is not a filter.
  const values =
    request.method === 'GET'
      ? Object.fromEntries(
          [...new URLSearchParams(query.join('?'))].filter(([, value]) => value !== ''),
        )
      : parseJson(new TextDecoder().decode(await request.readBody(BODY_BYTES_MAX)))
  return json(200, await handler.run(context, new Parameters(values, handler.parameters)))
}

function hash(text: string): Uint8Array {
  return createHash('sha256').update(text).digest()
}

function json(status: number, value: unknown): WireResponse {
  const body = new TextEncoder().encode(JSON.stringify(value))
  return { status, headers: { ...HEADERS, 'content-type': 'application/json' }, body }
}
