/**
 * The gateway handles the public port: it forwards each request to the service whose contract
 * declares the route.
 *
 * Invariants:
 *   gateway-modifies-no-request: The gateway does not modify a request.
 *   gateway-exposes-only-public-routes: Events, and operations without an `http` route, are not public. The gateway
 *     always uses a service's public handler, because the same path can mean something else to internal callers.
 *   route-list-is-development-only: The gateway lists the routes only in development.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { createRouter, type Router } from '../server/router.ts'
import { createErrorFormatter } from '../server/http/error-format.ts'
import { problemReply } from '../../core/http/problem-details.ts'
import { withCors } from '../server/http/cors.ts'
import type { HttpRoute } from '../../calls/model/contract.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import { withBasePath } from '../model/http-api.ts'
import type { WireHandler, WireResponse } from '../../core/base/world/network.ts'
import type { ServiceHost } from './host.ts'
import { json } from './health.ts'

/** Receives the method and the path, without the query, of a request that matches no route. */
export type UnknownRouteListener = (method: string, path: string) => void

type PublicHosts = ReadonlyMap<string, Pick<ServiceHost, 'health' | 'handlePublic'>>

/** Options for `createGateway`. */
export interface GatewayOptions {
  readonly isDevelopment?: boolean
  readonly onUnknownRoute?: UnknownRouteListener | undefined
  /** Receives a failure of the system's `errorBody`. */
  readonly onError?: (error: HoldfastError) => void
  /**
   * Includes the services of other processes. A proxy sends a preflight request to one process, which
   * must answer for all methods of the path.
   */
  readonly allServices?: readonly Service[]
}

/** The maximum length of an unknown path in a response or a log, in characters. */
const PATH_CHARS_MAX = 200

/** Creates the request handler of the public port. */
export function createGateway(
  system: Pick<System, 'name' | 'services' | 'http'>,
  hosts: PublicHosts,
  {
    isDevelopment = false,
    onUnknownRoute,
    onError,
    allServices = system.services,
  }: GatewayOptions = {},
): WireHandler {
  const routes = isDevelopment ? publicRoutes(system) : undefined
  const routers = system.services.map((service) => ({
    service,
    find: createRouter(service, 'public', system.http.basePath),
  }))
  const formatError = createErrorFormatter(system.http, onError) ?? ((_, response) => response)
  return withCors({ services: allServices, http: system.http }, async (request) => {
    const path = request.path.split('?', 1)[0] ?? '/'
    // A write must never get a success from a route that has not run it.
    const isRead = request.method === 'GET' || request.method === 'HEAD'
    if (isRead && path === '/livez') return json(200, { alive: true })
    if (isRead && path === '/readyz') return readiness(system, hosts)
    const found = findService(routers, request.method, path)
    if (
      isRead &&
      path === '/' &&
      routers.every(({ find }) => find('GET', path).kind !== 'operation')
    )
      return json(200, { system: system.name, routes })
    if (found === undefined) {
      const shortPath = path.slice(0, PATH_CHARS_MAX)
      onUnknownRoute?.(request.method, shortPath)
      return formatError(request, notFoundResponse(request.method, shortPath, routes))
    }
    return hosts.get(found.name)?.handlePublic(request) ?? formatError(request, startingResponse())
  })
}

/** A service and the router for its public routes. */
interface PublicRouter {
  readonly service: Service
  readonly find: Router
}

/**
 * Finds the service whose matching route has the fewest parameters. If no route matches, it finds a
 * service that has the path with another method.
 */
function findService(
  routers: readonly PublicRouter[],
  method: string,
  path: string,
): Service | undefined {
  const found = routers.map(({ service, find }) => ({ service, route: find(method, path) }))
  const [best] = found
    .flatMap(({ service, route }) =>
      route.kind === 'operation'
        ? [{ service, parameterCount: Object.keys(route.params).length }]
        : [],
    )
    .toSorted((one, other) => one.parameterCount - other.parameterCount)
  return (best ?? found.find(({ route }) => route.kind === 'other method'))?.service
}

/** Lists all public routes, such as `POST /orders`. */
export function publicRoutes(
  system: Pick<System, 'services' | 'http'>,
  isWanted: (http: HttpRoute) => boolean = () => true,
): readonly string[] {
  return system.services.flatMap(({ contract }) =>
    Object.values(contract['~contract'].operations).flatMap((operation) =>
      operation.kind === 'event' || operation.http === undefined || !isWanted(operation.http)
        ? []
        : [withBasePath(operation.http.route, system.http.basePath)],
    ),
  )
}

async function readiness(
  system: Pick<System, 'services'>,
  hosts: PublicHosts,
): Promise<WireResponse> {
  const entries = await Promise.all(
    system.services.map(
      async ({ name }) => [name, await hosts.get(name)?.health.readiness()] as const,
    ),
  )
  const ready = entries.every(([, each]) => each?.ready === true)
  return json(ready ? 200 : 503, { ready, services: Object.fromEntries(entries) })
}

function startingResponse(): WireResponse {
  return problemReply(new HoldfastError('HF_DRAINING', { detail: 'the service is starting' }))
}

const NO_ROUTES_FIX =
  "No operation has a public route yet. Add one in the contract, for example `http: { route: 'POST /orders' }`."

function describeRoutes(routes: readonly string[] | undefined): string {
  if (routes === undefined) return "Check the method and the path against the API's documentation."
  return routes.length === 0 ? NO_ROUTES_FIX : `Public routes: ${routes.join(', ')}.`
}

function notFoundResponse(
  method: string,
  path: string,
  routes: readonly string[] | undefined,
): WireResponse {
  const problem = {
    type: 'urn:holdfast:error:HF_OPERATION_UNKNOWN',
    title: 'no such operation',
    status: 404,
    code: 'HF_OPERATION_UNKNOWN',
    effect: 'none',
    detail: `${method} ${path} is not a public route`,
    fix: describeRoutes(routes),
  }
  return { ...json(404, problem), headers: { 'content-type': 'application/problem+json' } }
}
