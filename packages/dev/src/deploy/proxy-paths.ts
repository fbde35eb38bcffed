/**
 * Lists the public paths of a system for a proxy, which chooses a path first and then a method.
 *
 * Invariant: the first path that matches a request names the service that Holdfast's gateway would
 * choose. The gateway considers only routes with the request's method, so a path also lists the methods
 * of more general routes, and the overlap of two routes is a path of its own.
 */
import { HoldfastError, isPrefixRoute, methodsOf, type System } from 'holdfast/internal'
import type { CallableOperation } from '../codegen/index.ts'

/** One path and the operations that serve it. */
export interface ProxyPath {
  /** The path with the base path, and with `:` for each parameter. */
  readonly shape: string
  /** An unanchored regular expression for the path, or `undefined` if it has no parameters. */
  readonly pattern: string | undefined
  readonly operations: readonly CallableOperation[]
  /** The service for every method that is not in `exceptions`, including OPTIONS. */
  readonly service: string
  /** The services that serve other methods of the path, by method. */
  readonly exceptions: ReadonlyMap<string, string>
}

interface Route {
  readonly method: string
  readonly shape: string
  readonly operation: CallableOperation
}

/** Lists the paths, most specific first. @throws HF_USAGE (effect none) if they cannot be exported. */
export function listProxyPaths(system: System): readonly ProxyPath[] {
  const routes = listRoutes(system).toSorted(bySpecificity)
  if (routes.length === 0) {
    const fix = "Give an operation a route, such as `http: { route: 'POST /orders' }`."
    throw new HoldfastError('HF_USAGE', { detail: `'${system.name}' has no public routes`, fix })
  }
  const shapes = new Set(routes.map(({ shape }) => shape))
  // The loop also visits what it adds. It ends, because each overlap has fewer parameters.
  for (const shape of shapes)
    for (const route of routes) shapes.add(overlapOf(shape, route.shape) ?? shape)
  return [...shapes].map((shape) => toProxyPath(shape, routes)).toSorted(bySpecificity)
}

/** Returns the shape of the paths that match both shapes, or `undefined` if there are none. */
function overlapOf(one: string, other: string): string | undefined {
  const [left, right] = [one.split('/'), other.split('/')]
  if (left.length !== right.length) return undefined
  const segments = left.map((mine, index) => {
    const theirs = right[index]
    if (mine === theirs || (theirs === ':' && mine !== '')) return mine
    return mine === ':' && theirs !== '' ? theirs : undefined
  })
  return segments.includes(undefined) ? undefined : segments.join('/')
}

function toProxyPath(shape: string, routes: readonly Route[]): ProxyPath {
  const byMethod = new Map<string, CallableOperation>()
  for (const route of routes) {
    if (overlapOf(shape, route.shape) === shape && !byMethod.has(route.method))
      byMethod.set(route.method, route.operation)
  }
  const operations = [...new Set(byMethod.values())]
  const service = operations[0]?.contract ?? ''
  const others = [...byMethod].filter(([, { contract }]) => contract !== service)
  const pattern = shape.replaceAll(/[.*+()]/g, '[$&]').replaceAll('/:', '/[^/]+')
  const isPrefix = operations.some(({ http }) => isPrefixRoute(http?.route ?? ''))
  return {
    shape,
    pattern: isPrefix
      ? pattern.replace(/\[\*]$/, '.*')
      : shape.includes('/:')
        ? pattern
        : undefined,
    operations,
    service,
    exceptions: new Map(others.map(([method, { contract }]) => [method, contract])),
  }
}

function listRoutes({ services, http }: System): readonly Route[] {
  return services
    .flatMap(({ contract }) => Object.values(contract['~contract'].operations))
    .flatMap((operation) => {
      if (operation.kind === 'event' || operation.http === undefined) return []
      const [, path = ''] = operation.http.route.split(' ')
      const shape = http.basePath + path.replaceAll(/\/:[^/]+/g, '/:')
      if (!/^[\w/.~:@!&=,*+()-]+$/.test(shape)) {
        throw new HoldfastError('HF_USAGE', {
          detail: `a proxy could read the route '${operation.http.route}' differently`,
          fix: 'Use only ASCII letters, digits and -._~:@!&=,*+() in its segments.',
        })
      }
      const methods = methodsOf(operation.http.route, operation.kind === 'query')
      return methods.map((each) => ({ method: each, shape, operation }))
    })
}

function bySpecificity(one: Pick<Route, 'shape'>, other: Pick<Route, 'shape'>): number {
  return one.shape.split('/:').length - other.shape.split('/:').length
}
