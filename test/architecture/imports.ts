/**
 * Rules about imports: layers, folder interfaces, the boundary between the two packages, and cycles.
 *
 * The layers are read from ARCHITECTURE.md and the source map, so those documents cannot differ from what is enforced.
 */
import { basename, dirname, join } from 'node:path/posix'
import {
  allOf,
  DEV,
  eachImport,
  forbid,
  isInFolder,
  isPackageSource,
  isTest,
  type Rule,
  RUNTIME,
} from './rule.ts'
import { importsOf, type Source, statementsOf } from './source.ts'

/** Maps a folder, such as `packages/dev/src/map`, to its position in its table. The first row is 0. */
export type Layers = ReadonlyMap<string, number>

/** Reads the layer tables. Each follows a heading that names a folder, such as a package's `src`, and has one folder per row. */
export function parseLayers(architecture: string): Layers {
  return new Map(
    architecture.split(/^#+ /m).flatMap((section) => {
      const root = /^.*`((?:packages\/\w+\/)?src[\w/]*)`/.exec(section)?.[1]
      if (root === undefined) return []
      const rows = [...section.matchAll(/^\| `([a-z*/-]+)` +\|/gm)]
      return rows.map(([, folder], position) => [`${root}/${folder}`, position] as const)
    }),
  )
}

/** The `src` folder of the package that contains the path. */
const rootOf = (path: string): string | undefined =>
  /^(?:packages\/[^/]+\/)?src(?=\/)/.exec(path)?.[0]

/** The layer of a path, which is usually its top-level folder, or `undefined` for a file directly in `src`. */
function folderOf(path: string): string | undefined {
  const part = /^src\/extensions\/[^/]+\/(declarations|commands)\//.exec(path)?.[1]
  if (part === 'declarations') return `${RUNTIME}/extensions/*/declarations`
  if (part === 'commands') return `${RUNTIME}/cli`
  return /^(?:packages\/[^/]+\/)?src\/[^/]+(?=\/)/.exec(path)?.[0]
}

/** The file that a relative import refers to, or `undefined` for a package name. */
const resolve = ({ path }: Pick<Source, 'path'>, specifier: string): string | undefined =>
  specifier.startsWith('.') ? join(dirname(path), specifier) : undefined

/** The only module that the core imports from above. It is loaded if the database has Citus. */
const CITUS = {
  importer: `${RUNTIME}/core/client/open-database.ts`,
  module: `${RUNTIME}/extensions/citus/open-citus.ts`,
}

/** A folder imports only from the folders listed before it, and never from a package entry point. */
export function importsFollowLayers(layers: Layers): Rule {
  return {
    appliesTo: (source) => isPackageSource(source) && folderOf(source.path) !== undefined,
    check: eachImport((source, specifier) => {
      const target = resolve(source, specifier)
      const from = folderOf(source.path) ?? ''
      if (target === undefined || folderOf(target) === from) return undefined
      if (source.path === CITUS.importer && target === CITUS.module) return undefined
      const [own, other] = [layers.get(from), layers.get(folderOf(target) ?? '')]
      const isAllowed = own !== undefined && other !== undefined && other < own
      return isAllowed ? undefined : `ARCHITECTURE.md does not list it before ${from}`
    }),
  }
}

/**
 * Inside `root`, a folder imports only from the folders listed before it. Every file except `index.ts` is in a listed
 * folder.
 */
export function subfoldersFollowLayers(root: string, layers: Layers): Rule {
  const layerOf = (path: string): number | undefined =>
    layers.get(`${root}/${path.slice(root.length).split('/')[1]}`)
  return {
    appliesTo: (source) =>
      isPackageSource(source) &&
      isInFolder(source, [root]) &&
      folderOf(source.path) === folderOf(`${root}/`) &&
      source.path !== `${root}/index.ts`,
    check: allOf(
      (sources) =>
        sources
          .filter(({ path }) => layerOf(path) === undefined)
          .map(({ path }) => `${path}: move it to a folder that ARCHITECTURE.md lists`),
      eachImport((source, specifier) => {
        const target = resolve(source, specifier)
        if (target === undefined || folderOf(target) !== folderOf(`${root}/`)) return undefined
        if (!target.startsWith(`${root}/`)) return undefined
        const isAllowed = (layerOf(target) ?? Infinity) <= (layerOf(source.path) ?? Infinity)
        return isAllowed ? undefined : 'ARCHITECTURE.md does not list it before this folder'
      }),
    ),
  }
}

/** The core does not load Citus with itself, and takes no type from it. */
export const citusIsLoadedOnDemand: Rule = {
  appliesTo: (source) => isPackageSource(source) && isInFolder(source, [`${RUNTIME}/core`]),
  check: forbid(
    statementsOf,
    /\b(?:from|import|module) '[^']*\/extensions\/[^']*'/g,
    'load Citus with import()',
  ),
}

/** Every top-level folder is listed in ARCHITECTURE.md. */
export function foldersAreListed(layers: Layers): Rule {
  return {
    appliesTo: isPackageSource,
    check: (sources) =>
      [...new Set(sources.flatMap(({ path }) => folderOf(path) ?? []))]
        .filter((folder) => !layers.has(folder))
        .map((folder) => `${folder}: add it to ARCHITECTURE.md`),
  }
}

/**
 * In the development tools, code outside a folder that has an `index.ts` imports it only through that file, or through
 * the `index.ts` of a subfolder. The runtime has no such files, because they would load whole folders (ADR 0137).
 */
export const foldersAreImportedThroughIndex: Rule = {
  appliesTo: (source) => isPackageSource(source) && isInFolder(source, [DEV]),
  check(sources) {
    const indexed = new Set(
      sources.filter(({ path }) => basename(path) === 'index.ts').map(({ path }) => dirname(path)),
    )
    const ownerOf = (path: string): string =>
      path === folderOf(`${path}/`) || indexed.has(path) ? path : ownerOf(dirname(path))
    return eachImport(({ path }, specifier) => {
      const target = resolve({ path }, specifier) ?? ''
      if (folderOf(target) === undefined || basename(target) === 'index.ts') return undefined
      const owner = ownerOf(dirname(target))
      if (path.startsWith(`${owner}/`)) return undefined
      return `import ${owner}/index.ts instead`
    })(sources)
  },
}

/** An `index.ts` contains only named re-exports. */
export const indexFilesOnlyReExport: Rule = {
  appliesTo: ({ path }) => /^(packages\/[^/]+\/)?src\/(.+\/)?index\.ts$/.test(path),
  check: (sources) =>
    sources.flatMap(({ path, text }) => {
      const rest = statementsOf(text).replaceAll(/export (?:type )?\{[^}]*\} from '[^']+'/g, '')
      const [found] = rest.trim().split('\n')
      return found === '' ? [] : [`${path}: expected only named re-exports, but found: ${found}`]
    }),
}

/** The runtime never imports `holdfast-dev`, which imports the runtime only through its entry points. */
export const packagesStaySeparate: Rule = {
  appliesTo: isPackageSource,
  check: eachImport((source, specifier) => {
    const root = rootOf(source.path)
    const target = resolve(source, specifier)
    if (target !== undefined)
      return rootOf(target) === root ? undefined : 'a relative import must stay inside its package'
    if (!isOwnPackage(specifier)) return undefined
    if (root !== DEV) return 'the runtime may import only its own files, by relative path'
    return /^holdfast(\/(services|internal|http))?$/.test(specifier)
      ? undefined
      : "use 'holdfast', 'holdfast/services', 'holdfast/http', 'holdfast/internal' or a relative path"
  }),
}

function isOwnPackage(specifier: string): boolean {
  return /^holdfast(-dev)?(\/|$)/.test(specifier)
}

/** The folders that may import each third-party package, or each scope of packages. */
const ADAPTERS: Readonly<Record<string, RegExp>> = {
  '@electric-sql': /^core\/db\/pglite\//,
  '@fastify': /^services\/server\/http\//,
  '@nestjs': /^serve\/frameworks\//,
  '@opentelemetry': /^core\/(telemetry\/process|metrics\/export)\//,
  '@platformatic': /^extensions\/kafka\/client\//,
  '@redis': /^extensions\/redis\//,
  commander: /^(cli|extensions\/[^/]+\/commands)\//,
  croner: /^core\/base\/time\/cron\.ts$/,
  'drizzle-orm': /^services\/sql-clients\//,
  express: /^serve\/frameworks\//,
  fastify: /^serve\/frameworks\//,
  'holdfast-console': /^console\//,
  hono: /^serve\/frameworks\//,
  'ipaddr.js': /^calls\/http\//,
  jose: /^services\/jwt\//,
  kysely: /^services\/sql-clients\//,
  pg: /^(core\/db\/postgres|core\/client|services\/sql-clients)\//,
  'pg-connection-string': /^core\/db\/postgres\//,
  'pg-types': /^core\/db\/postgres\//,
  pino: /^core\/telemetry\/process\//,
  undici: /^calls\/http\//,
}

/** The runtime imports a third-party package only in the folder that adapts it. */
export const thirdPartyImportsStayInAdapters: Rule = {
  appliesTo: (source) => !isTest(source) && isInFolder(source, [RUNTIME]),
  check: eachImport(({ path }, specifier) => {
    const [name = ''] = specifier.split('/')
    return /^(\.|node:)/.test(name) || ADAPTERS[name]?.test(path.slice(RUNTIME.length + 1))
      ? undefined
      : 'only the folders in ADAPTERS may import this package'
  }),
}

/** No file imports itself, directly or indirectly. Type-only imports, dynamic imports and augmentations count. */
export const importsHaveNoCycles: Rule = {
  appliesTo: isPackageSource,
  check(sources) {
    const byPath = new Map(sources.map((source) => [source.path, source]))
    const visited = new Set<string>()
    const cycles: string[] = []
    const visit = (path: string, stack: readonly string[]): void => {
      if (stack.includes(path))
        cycles.push([...stack.slice(stack.indexOf(path)), path].join(' -> '))
      const source = byPath.get(path)
      if (source === undefined || visited.has(path)) return
      visited.add(path)
      for (const specifier of importsOf(source.text))
        visit(resolve(source, specifier) ?? specifier, [...stack, path])
    }
    for (const { path } of sources) visit(path, [])
    return cycles
  },
}
