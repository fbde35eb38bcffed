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

function splitPath(path: string): string[] {
  return path.split('/').slice(1)
}
