/**
 * Routes a request to an operation, by either `POST /contract/operation` or the route that the
 * contract declares.
 *
 * Invariants:
 *   routing-ignores-declaration-order: The result does not depend on the order of declaration. A literal segment takes
 *     precedence over a parameter.
 *   only-declared-routes-are-public: Public clients can reach only the routes that contracts declare, even if the same
 *     path has another meaning internally.
 *   ambiguous-targets-have-no-route: A target that a proxy or a framework could read as another path has no route,
 *     because rules and middleware for the route's path may not have seen it.
 */
import { matchRoute, methodsOf } from '../../calls/model/route.ts'
import type { Operation } from '../../calls/model/contract.ts'
import type { Service } from '../model/service.ts'
import { withBasePath } from '../model/http-api.ts'
import { EVENTS_PATH } from '../../core/http/headers.ts'

/** An operation that can be called: a command or a query. */
export type CallableOperation = Extract<Operation, { readonly kind: 'command' | 'query' }>

/** The result of routing a method and a path. */
export type Route =
  | {
      readonly kind: 'operation'
      readonly operation: CallableOperation
      readonly params: Params
      /** True for the contract's `http.route`, whose clients do not have the schema. */
      readonly isPublic: boolean
      /** The name used in telemetry and logs, such as `orders.place`. */
      readonly qualifiedName: string
    }
  | { readonly kind: 'events' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'other method'; readonly allow: string }

/** The input fields that come from the path. */
export type Params = Readonly<Record<string, string>>

/** Finds the route of a request. */
export type Router = (method: string, path: string) => Route

interface Pattern {
  /** The full route, such as `GET /items/:id`. `method` is one of those that it receives. */
  readonly route: string
  readonly method: string
  readonly path: string
  readonly operation: CallableOperation
  readonly isPublic: boolean
}

/** The parameters of a route that has none. */
const NO_PARAMS: Params = {}

/**
 * Matches a parameter that others may split (at `\` or `;`), remove (`.` and `..`) or decode to a
 * literal segment (`%61dmin`). Literal segments need no check, because they must match exactly.
 */
const AMBIGUOUS_PARAMETER = /[\\;]|^(?:\.|%2e){1,2}$|%(?:3\d|[46][1-9a-f]|[57][\da])/i

const eventsRoute: Route = { kind: 'events' }

/**
 * The clients that a router serves. Every operation and event delivery has an internal route.
 */
export type Audience = 'internal' | 'public'

/** Creates the router of a service for internal callers or for public clients. */
export function createRouter(
  service: Service,
  audience: Audience = 'internal',
  basePath = '',
): Router {
  const patterns = Object.values(service.contract['~contract'].operations)
    .flatMap((operation) => buildPatterns(operation, audience, basePath))
    .toSorted((left, right) => countParameters(left) - countParameters(right))
  // Most requests use a literal path, which needs no pattern matching. The map is keyed by path and
  // then by method, to avoid building a string for each request.
  const literal = new Map<string, Map<string, Route>>()
  if (audience === 'internal') literal.set(EVENTS_PATH, new Map([['POST', eventsRoute]]))
  for (const pattern of patterns) {
    if (countParameters(pattern) > 0) continue
    const { method, path } = pattern
    const atPath = literal.getOrInsertComputed(path, () => new Map<string, Route>())
    if (!atPath.has(method)) atPath.set(method, toRoute(pattern, NO_PARAMS))
  }
  return (method, path) => {
    const known = literal.get(path)?.get(method)
    if (known !== undefined) return known
    if (path.includes('#')) return { kind: 'unknown' }
    const [pathname = ''] = path.split('?', 1)
    if (pathname === EVENTS_PATH && audience === 'internal') {
      return method === 'POST' ? eventsRoute : { kind: 'other method', allow: 'POST' }
    }
    const matching = patterns.flatMap((pattern) => {
      const params = matchRoute(pattern.route, pathname)
      return params === undefined || isAmbiguous(params) ? [] : [{ ...pattern, params }]
    })
    const found = matching.find((pattern) => pattern.method === method)
    if (found !== undefined) return toRoute(found, found.params)
    if (matching.length === 0) return { kind: 'unknown' }
    return { kind: 'other method', allow: matching.map((pattern) => pattern.method).join(', ') }
  }
}

function isAmbiguous(params: Params): boolean {
  return Object.values(params).some((value) => AMBIGUOUS_PARAMETER.test(value))
}

function toRoute({ operation, isPublic }: Pattern, params: Params): Route {
  return {
    kind: 'operation',
    operation,
    params,
    isPublic,
    qualifiedName: `${operation.contract}.${operation.name}`,
  }
}

function buildPatterns(operation: Operation, audience: Audience, basePath: string): Pattern[] {
  if (operation.kind === 'event') return []
  const toPatterns = (route: string, isPublic: boolean): Pattern[] =>
    methodsOf(route, operation.kind === 'query').map((method) => {
      return { route, method, path: route.slice(route.indexOf(' ') + 1), operation, isPublic }
    })
  const { contract, name, http } = operation
  return [
    ...(audience === 'public' ? [] : toPatterns(`POST /${contract}/${name}`, false)),
    ...(http === undefined ? [] : toPatterns(withBasePath(http.route, basePath), true)),
  ]
}

function countParameters({ route }: Pattern): number {
  return route.split('/').filter((segment) => segment.startsWith(':')).length
}
