/**
 * Responds to OPTIONS requests, and adds CORS headers to every response of a public handler.
 *
 * It wraps the whole handler instead of being a stage, so that a page can also read the responses
 * that no service produced, such as the gateway's 404.
 *
 * Invariants:
 *   preflight-runs-no-handler: An OPTIONS request runs no handler and needs no credentials.
 *   only-listed-origins-are-echoed: An origin is echoed only if it is listed exactly.
 *   cors-responses-vary-by-origin: Every response whose CORS headers depend on the origin has `Vary: Origin`.
 *
 * @see https://fetch.spec.whatwg.org/#http-cors-protocol
 */
import type { Cors } from '../../model/http-api.ts'
import type { System } from '../../model/system.ts'
import type {
  IncomingRequest,
  WireHandler,
  WireResponse,
} from '../../../core/base/world/network.ts'
import { header } from '../../../core/http/headers.ts'
import { type CallableOperation, createRouter } from '../router.ts'
import { addToList } from './response-head.ts'

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE']

/** The trace headers are dropped, but browser instrumentation adds them to every request. */
const ALWAYS_ALLOWED = [
  'authorization',
  header.contentType,
  header.key,
  header.deadline,
  header.position,
  header.receipts,
  header.traceparent,
  'last-event-id',
  'tracestate',
  'baggage',
]

const DOWNLOAD_HEADERS = [
  'range',
  'if-range',
  'if-match',
  'if-none-match',
  'if-modified-since',
  'if-unmodified-since',
]

/** The operations at one path, by method. */
type Resource = ReadonlyMap<string, CallableOperation>

/** Wraps the handler that serves the public routes of `services`. */
export function withCors(
  { services, http }: Pick<System, 'services' | 'http'>,
  handle: WireHandler,
): WireHandler {
  const { basePath } = http
  const cors = http.cors && {
    ...http.cors,
    allowHeaders: [...http.cors.allowHeaders, ...apiKeyHeaders(services)],
  }
  const routers = services.map((service) => createRouter(service, 'public', basePath))
  const findResource = (path: string): Resource =>
    new Map(
      METHODS.flatMap((method) =>
        routers
          .map((find) => find(method, path))
          .flatMap((route) =>
            route.kind === 'operation' ? [[method, route.operation] as const] : [],
          ),
      ),
    )
  return async (request) => {
    const resource = request.method === 'OPTIONS' ? findResource(request.path) : undefined
    if (resource !== undefined && resource.size > 0)
      return respondToOptions(request, resource, cors)
    const response = await handle(request)
    // Several services can have routes at one path, and each knows only its own.
    const others = response.status === 405 ? findResource(request.path) : undefined
    const complete = others?.size ? addHeaders(response, { allow: listMethods(others) }) : response
    return cors === undefined ? complete : exposeResponse(request, complete, cors)
  }
}

function apiKeyHeaders(services: System['services']): readonly string[] {
  return services
    .flatMap(({ authenticators }) => authenticators)
    .flatMap(({ kind, securityScheme: scheme }) =>
      kind !== 'gatewayHeader' && scheme.type === 'apiKey' && scheme.in === 'header'
        ? scheme.name
        : [],
    )
}

function listMethods(resource: Resource): string {
  return [...resource.keys(), 'OPTIONS'].join(', ')
}

function respondToOptions(
  request: IncomingRequest,
  resource: Resource,
  cors: Cors | undefined,
): WireResponse {
  const allow = listMethods(resource)
  const response = { status: 204, headers: { allow }, body: new Uint8Array() }
  if (cors === undefined) return response
  const granted = grantOrigin(request, cors)
  if (granted === undefined) return addHeaders(response, { vary: 'origin' })
  const declared = [...resource.values()].flatMap(({ http }) =>
    Object.values(http?.headers ?? {}).flatMap((name) => name ?? []),
  )
  if ([...resource.values()].some(({ streaming }) => streaming?.kind === 'download'))
    declared.push(...DOWNLOAD_HEADERS)
  return addHeaders(response, {
    ...granted,
    vary: 'origin',
    'access-control-allow-methods': allow,
    'access-control-allow-headers': addToList(undefined, [
      ...ALWAYS_ALLOWED,
      ...declared,
      ...cors.allowHeaders,
    ]),
    'access-control-max-age': String(Math.floor(cors.maxAgeMs / 1_000)),
  })
}

function exposeResponse(
  request: IncomingRequest,
  response: WireResponse,
  cors: Cors,
): WireResponse {
  const vary = cors.origins === '*' ? {} : { vary: addToList(response.headers['vary'], ['origin']) }
  const granted = grantOrigin(request, cors)
  if (granted === undefined) return addHeaders(response, vary)
  const names = Object.keys(response.headers).filter((name) => !name.startsWith('access-control-'))
  // A client needs the server's clock to interpret a date in `Retry-After`.
  const exposed = addToList(header.date, names)
  return addHeaders(response, { ...vary, ...granted, 'access-control-expose-headers': exposed })
}

/** Returns the headers that let the request's origin read a response, if it may. */
function grantOrigin(
  { headers: { origin } }: IncomingRequest,
  { origins, credentials }: Cors,
): Readonly<Record<string, string>> | undefined {
  if (origins === '*') return { 'access-control-allow-origin': '*' }
  if (origin === undefined || !origins.includes(origin)) return undefined
  return {
    'access-control-allow-origin': origin,
    ...(credentials ? { 'access-control-allow-credentials': 'true' } : {}),
  }
}

function addHeaders(response: WireResponse, headers: WireResponse['headers']): WireResponse {
  return { ...response, headers: { ...response.headers, ...headers } }
}
