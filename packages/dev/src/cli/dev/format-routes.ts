/** Formats the list of public routes for the banner of `holdfast dev`. */

const ROUTES_MAX = 20

/** Returns one line per route, up to a limit. The public port at `origin` lists all of them. */
export function formatRoutes(routes: readonly string[], origin: string): readonly string[] {
  if (routes.length === 0) return ['no public routes']
  const lines = routes.slice(0, ROUTES_MAX).map((route) => {
    const [method = '', ...path] = route.split(' ')
    return `${method.padEnd(6)} ${path.join(' ')}`
  })
  const omitted = routes.length - lines.length
  return omitted === 0 ? lines : [...lines, `and ${omitted} more, listed at ${origin}/`]
}
