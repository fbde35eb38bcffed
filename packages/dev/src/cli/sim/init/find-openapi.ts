/**
 * Finds a project's OpenAPI document: a file, or the path at which its server offers one.
 */
import type { ProjectFiles } from './project-files.ts'

const QUOTED = String.raw`['"\x60]([^'"\x60\s$]+)['"\x60]`

/** What follows the path in each library's call. */
const SERVED: readonly (readonly [pattern: string, suffix: string])[] = [
  [String.raw`jsonDocumentUrl:\s*${QUOTED}`, ''],
  [String.raw`SwaggerModule\.setup\(\s*${QUOTED}`, '-json'],
  [
    String.raw`\.(?:get|doc|doc31)\(\s*['"](/[\w/.-]*(?:openapi|swagger|docs?)[\w/-]*\.json)['"]`,
    '',
  ],
  [String.raw`\.doc(?:31)?\(\s*${QUOTED}`, ''],
  [String.raw`routePrefix:\s*${QUOTED}`, '/json'],
  [String.raw`\.use\(\s*${QUOTED},\s*\w+\.serve\b`, '/swagger-ui-init.js'],
]

/** Returns a path that is relative to the project, or one of the server, which starts with a slash. */
export function findOpenApi({ paths, sources }: ProjectFiles): string | undefined {
  const file = paths.find((each) => /(?:openapi|swagger)[^/]*\.(?:json|ya?ml)$/i.test(each))
  const text = [...sources.values()].join('\n')
  const served = SERVED.flatMap(([pattern, suffix]) => {
    const path = new RegExp(pattern).exec(text)?.[1]
    return path === undefined ? [] : `/${path.replaceAll(/^\/|\/$/g, '')}${suffix}`
  })
  return file ?? served[0]
}
