/**
 * Which operation a request means: `POST /contract/operation`, or the route that the contract declares.
 *
 * Invariants:
 *   R1. What is found does not depend on the order of declaration: a literal segment wins over a
 *       parameter.
 *   R2. Strangers find nothing but the routes that contracts declare, whatever else a path means to neighbours.
 */
import { matchRoute, type Operation, type Service } from '../../model/index.ts'
import { EVENTS_PATH } from '../protocol/headers.ts'

/** An operation that can be asked for. */
export type Asked = Extract<Operation, { readonly kind: 'command' | 'query' }>

/** What a method and a path mean. */
export type Route =
  | {
      readonly kind: 'operation'
      readonly asked: Asked
      readonly params: Params
      /** True for the contract's `http.route`, whose clients do not have the schema. */
      readonly isPublic: boolean
      /** `orders.place`: its name for facts and logs. */
      readonly work: string
    }
  | { readonly kind: 'events' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'other method'; readonly allow: string }

/** Fields of the input that stand in the path. */
export type Params = Readonly<Record<string, string>>

/** Finds the route of a request. */
export type Router = (method: string, path: string) => Route

interface Pattern {
  /** `GET /items/:id`, and its two halves. */
  readonly route: string
  readonly method: string
  readonly path: string
  readonly asked: Asked
  readonly isPublic: boolean
}

/** Of a route whose path has no fields. */
export const NO_PARAMS: Params = {}

const eventsRoute: Route = { kind: 'events' }

/** Who asks: a neighbour, who may ask for everything and tell of events, or anybody. */
export type Asker = 'neighbour' | 'stranger'

/** The routes of a service for whoever asks. */
export function router(service: Service, asker: Asker = 'neighbour'): Router {
  const patterns = Object.values(service.contract['~contract'].operations)
    .flatMap((operation) => patternsOf(operation, asker))
    .toSorted((left, right) => parameters(left) - parameters(right))
  // Most requests name their operation letter by letter: nothing has to be matched for them. By path,
  // and then by method, so that no text is put together for each request.
  const literal = new Map<string, Map<string, Route>>()
  if (asker === 'neighbour') literal.set(EVENTS_PATH, new Map([['POST', eventsRoute]]))
  for (const pattern of patterns) {
    if (parameters(pattern) > 0) continue
    const { method, path } = pattern
    const atPath = literal.get(path) ?? new Map<string, Route>()
    literal.set(path, atPath)
    if (!atPath.has(method)) atPath.set(method, routeTo(pattern, NO_PARAMS))
  }
  return (method, path) => {
    const known = literal.get(path)?.get(method)
    if (known !== undefined) return known
    const [pathname = ''] = path.split('?', 1)
    if (pathname === EVENTS_PATH && asker === 'neighbour') {
      return method === 'POST' ? eventsRoute : { kind: 'other method', allow: 'POST' }
    }
    const matching = patterns.flatMap((pattern) => {
      const params = matchRoute(pattern.route, pathname)
      return params === undefined ? [] : [{ ...pattern, params }]
    })
    const found = matching.find((pattern) => pattern.method === method)
    if (found !== undefined) return routeTo(found, found.params)
    if (matching.length === 0) return { kind: 'unknown' }
    return { kind: 'other method', allow: matching.map((pattern) => pattern.method).join(', ') }
  }
}

function routeTo({ asked, isPublic }: Pattern, params: Params): Route {
  return { kind: 'operation', asked, params, isPublic, work: `${asked.contract}.${asked.name}` }
}

function patternsOf(operation: Operation, asker: Asker): Pattern[] {
  if (operation.kind === 'event') return []
  const declared = operation.http === undefined ? [] : [operation.http.route]
  const own = asker === 'stranger' ? [] : [`POST /${operation.contract}/${operation.name}`]
  const routes = [...own, ...declared]
  return routes.map((route, index) => {
    const methodEnd = route.indexOf(' ')
    const [method, path] = [route.slice(0, methodEnd), route.slice(methodEnd + 1)]
    return { route, method, path, asked: operation, isPublic: index >= own.length }
  })
}

function parameters({ route }: Pattern): number {
  return route.split('/').filter((segment) => segment.startsWith(':')).length
}
