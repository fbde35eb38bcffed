/**
 * Matches a request path against a route such as `'GET /orders/:orderId'`.
 */

/**
 * Returns the parameters in `path`, still percent-encoded, or `undefined` if the path does not
 * match the route. The method is not compared.
 */
export function matchRoute(
  route: string,
  path: string,
): Readonly<Record<string, string>> | undefined {
  // Node.js also accepts targets such as `*/orders`.
  if (!path.startsWith('/')) return undefined
  const routeSegments = splitPath(route.slice(route.indexOf('/')))
  const pathSegments = splitPath(path)
  if (isPrefixRoute(route)) {
    const fixed = routeSegments.slice(0, -1)
    const rest = pathSegments.slice(fixed.length)
    const isBelow = rest.length > 0 && fixed.every((each, index) => each === pathSegments[index])
    return isBelow ? Object.fromEntries(rest.entries()) : undefined
  }
  if (routeSegments.length !== pathSegments.length) return undefined
  const parameters: Record<string, string> = {}
  for (const [index, segment] of routeSegments.entries()) {
    const value = pathSegments[index] ?? ''
    if (!segment.startsWith(':')) {
      if (segment !== value) return undefined
    } else {
      if (value === '') return undefined
      parameters[segment.slice(1)] = value
    }
  }
  return parameters
}

/**
 * Removes the parameter names from a route. Two routes with the same shape match the same paths.
 */
export function routeShape(route: string): string {
  return route.replaceAll(/\/:[^/]+/g, '/:')
}

/** The methods that a route with `ANY` receives. */
const ALL_METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE']

/** Lists the methods of a route. HEAD must have no effect, so it is not offered for a command. */
export function methodsOf(route: string, isQuery: boolean): readonly string[] {
  const method = route.slice(0, route.indexOf(' '))
  if (method === 'ANY') return ALL_METHODS
  return method === 'GET' && isQuery ? ['GET', 'HEAD'] : [method]
}

/** True for a raw route that matches all paths below its own. */
export function isPrefixRoute(route: string): boolean {
  return route.startsWith('ANY ') && route.endsWith('/*')
}

/** Describes each route that can match a path of a raw route. Nothing would say which one wins. */
export function findRawRouteOverlaps(routes: readonly string[]): readonly string[] {
  return routes.flatMap((raw, rawIndex) =>
    routes.flatMap((other, index) => {
      if (!raw.startsWith('ANY ') || index === rawIndex) return []
      const own = splitPath(raw)
      const filled = splitPath(other).map((each, at) => (each.startsWith(':') ? own[at] : each))
      return matchRoute(raw, `/${filled.join('/')}`) === undefined
        ? []
        : `the route '${other}' overlaps the raw route '${raw.slice(4)}'`
    }),
  )
}

function splitPath(path: string): string[] {
  return path.split('/').slice(1)
}
