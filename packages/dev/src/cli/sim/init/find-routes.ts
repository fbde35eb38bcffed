/**
 * Lists the routes that a project's sources declare, for the flow of its first scenario.
 *
 * It matches the text of the usual declarations of Express, Fastify, Hono, NestJS and Next.js. A path
 * or a prefix that is computed is missed.
 */
import { dirname, join } from 'node:path'
import type { ProjectFiles } from './project-files.ts'
import { findSourceFile } from './scripts.ts'

/** A method and a whole path, whose parameters are written as `:id`. */
export interface Route {
  readonly method: string
  readonly path: string
}

/** A variable that routes are added to. A call in a chain has no name. */
interface Router {
  readonly file: string
  readonly name: string | undefined
}

/** A call that adds one router to another. A `child` without a name stands for its whole file. */
interface Mount {
  readonly parent: Router
  readonly child: Router
  readonly prefix: string
}

const NESTING_MAX = 5

const METHOD_CALL =
  /(?:\b(?<name>\w+)\s*)?\.(?<method>get|post|put|patch|delete)(?:<[^()]*>)?\(\s*['"`](?<path>\/[^'"`\s$*]*)['"`]\s*,/g
const DECORATOR = /@(?<method>Get|Post|Put|Patch|Delete)\((?:['"](?<path>[^'"\s]*)['"])?\)/g
const CONTROLLER = /@Controller\((?:\{[^}]*?path:)?\s*(?:['"]([^'"\s]*)['"])?/g
const GLOBAL_PREFIX = /\.setGlobalPrefix\(\s*['"]([^'"\s]*)['"]/
const BASE_PATH = /\.basePath\(\s*['"]([^'"\s]*)['"]/
const NEXT_ROUTE_FILE = /^(?:src\/)?app\/(.*\/)?route\.[jt]s$/
const NEXT_HANDLER = /\bexport (?:async function|function|const) (GET|POST|PUT|PATCH|DELETE)\b/g

/** `app.use('/users', auth, users)`, `app.route('/users', users)` and `app.register(users, { prefix: '/users' })`. */
const CHILD = String.raw`(?:(?:require|import)\(['"](?<specifier>[^'"]+)['"]\)|(?<child>\w+))`
const MOUNTS = [
  String.raw`(?:use|route)\(\s*(?:['"](?<prefix>/[^'"]*)['"],\s*)?(?:[\w.]+(?:\([^()]*\))?,\s*)*${CHILD}(?:\([^()]*\))?,?\s*\)`,
  String.raw`register\(\s*${CHILD}(?:,\s*\{[^}]*?\bprefix:\s*['"](?<prefix>[^'"]*)['"])?`,
].map((call) => new RegExp(String.raw`(?:\b(?<name>\w+)\s*)?\.${call}`, 'g'))

/** Returns the routes in the order of their declarations. */
export function findRoutes(project: ProjectFiles): readonly Route[] {
  const sources = [...project.sources].map(
    ([file, text]) => [file, text.replaceAll(/^\s*(?:\/\/|\/?\*).*/gm, '')] as const,
  )
  const mounts = sources.flatMap(([file, text]) => findMounts(project, file, text))
  const globalPrefix = sources.flatMap(([, text]) => GLOBAL_PREFIX.exec(text)?.[1] ?? [])[0]
  return sources.flatMap(([file, text]) => [
    ...Array.from(text.matchAll(METHOD_CALL), ({ groups: { name, method, path } = {} }) =>
      toRoute(method, findPrefix(project, mounts, { file, name }), path),
    ),
    ...Array.from(text.matchAll(DECORATOR), ({ index, groups: { method, path } = {} }) => {
      const controller = [...text.slice(0, index).matchAll(CONTROLLER)].at(-1)
      return toRoute(method, globalPrefix, controller?.[1], path)
    }),
    ...findNextRoutes(file, text),
  ])
}

function findMounts(project: ProjectFiles, file: string, text: string): readonly Mount[] {
  return MOUNTS.flatMap((pattern) => [...text.matchAll(pattern)]).flatMap(({ groups = {} }) => {
    const { name, child, prefix = '' } = groups
    const imported = new RegExp(
      String.raw`\b${child}\b[\w\s,{}]*(?:from |= require\()['"]([^'"]+)['"]`,
    )
    const specifier = groups['specifier'] ?? imported.exec(text)?.[1]
    const parent = { file, name }
    if (specifier === undefined) return { parent, prefix, child: { file, name: child } }
    // An alias such as `@/routes` usually stands for `src`.
    const path = specifier.startsWith('.')
      ? join(dirname(file), specifier)
      : specifier.replace(/^[@~#]\/?/, 'src/')
    const other = findSourceFile(project, path)
    return other === undefined ? [] : { parent, prefix, child: { file: other, name: undefined } }
  })
}

function findPrefix(
  project: ProjectFiles,
  mounts: readonly Mount[],
  { file, name }: Router,
  depth = 0,
): string {
  const inFile = mounts.filter(({ child }) => child.file === file)
  const mount =
    inFile.find(({ child }) => child.name === name) ??
    inFile.find(({ child }) => child.name === undefined)
  const own = BASE_PATH.exec(project.sources.get(file) ?? '')?.[1] ?? ''
  if (mount !== undefined && depth < NESTING_MAX) {
    const outer = findPrefix(project, mounts, mount.parent, depth + 1)
    return `${outer}/${mount.prefix}/${mount.parent.file === file ? '' : own}`
  }
  // This plugin uses the folders below `routes` as prefixes.
  if (!project.dependsOn('@fastify/autoload')) return own
  return /(?:^|\/)routes(\/.*)\//.exec(file)?.[1]?.replaceAll('/_', '/:') ?? ''
}

/** In the App Router, the folders are the path. `[id]` is a parameter, and `(shop)` is left out. */
function findNextRoutes(file: string, text: string): readonly Route[] {
  const [isRoute, folders = ''] = NEXT_ROUTE_FILE.exec(file) ?? []
  if (isRoute === undefined) return []
  const path = folders.replaceAll(/\(.*?\)/g, '').replaceAll(/\[+\.*(.*?)\]+/g, ':$1')
  return Array.from(text.matchAll(NEXT_HANDLER), ([, method]) => toRoute(method, path))
}

function toRoute(method = '', ...parts: readonly (string | undefined)[]): Route {
  const segments = parts.join('/').split('/')
  return { method: method.toUpperCase(), path: `/${segments.filter(Boolean).join('/')}` }
}
