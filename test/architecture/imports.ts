/**
 * Rules about imports: layers, folder interfaces, the boundary between the two packages, and cycles.
 *
 * The layers are read from ARCHITECTURE.md, so the document cannot differ from what is enforced.
 */
import { basename, dirname, join } from 'node:path/posix'
import {
  allOf,
  DEV,
  eachImport,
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
      const root = /^.*`(packages\/\w+\/src[\w/]*)`/.exec(section)?.[1]
      if (root === undefined) return []
      const rows = [...section.matchAll(/^\| `([a-z-]+)` +\|/gm)]
      return rows.map(([, folder], position) => [`${root}/${folder}`, position] as const)
    }),
  )
}

/** The `src` folder of the package that contains the path. */
const rootOf = (path: string): string | undefined => /^packages\/[^/]+\/src(?=\/)/.exec(path)?.[0]

/** The top-level folder that contains the path, or `undefined` for a file directly in `src`. */
const folderOf = (path: string): string | undefined =>
  /^packages\/[^/]+\/src\/[^/]+(?=\/)/.exec(path)?.[0]

/** The file that a relative import refers to, or `undefined` for a package name. */
const resolve = ({ path }: Pick<Source, 'path'>, specifier: string): string | undefined =>
  specifier.startsWith('.') ? join(dirname(path), specifier) : undefined

/** A folder imports only from the folders listed before it, and never from a package entry point. */
export function importsFollowLayers(layers: Layers): Rule {
  return {
    appliesTo: (source) => isPackageSource(source) && folderOf(source.path) !== undefined,
    check: eachImport((source, specifier) => {
      const target = resolve(source, specifier)
      const from = folderOf(source.path) ?? ''
      if (target === undefined || folderOf(target) === from) return undefined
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
      isPackageSource(source) && isInFolder(source, [root]) && source.path !== `${root}/index.ts`,
    check: allOf(
      (sources) =>
        sources
          .filter(({ path }) => layerOf(path) === undefined)
          .map(({ path }) => `${path}: move it to a folder that ARCHITECTURE.md lists`),
      eachImport((source, specifier) => {
        const target = resolve(source, specifier)
        if (target === undefined || folderOf(target) !== root) return undefined
        const isAllowed = (layerOf(target) ?? Infinity) <= (layerOf(source.path) ?? Infinity)
        return isAllowed ? undefined : 'ARCHITECTURE.md does not list it before this folder'
      }),
    ),
  }
}

/** The folders that put the core and the features together. Every other folder of the runtime is the core. */
const ABOVE_THE_CORE = ['features', 'adapters', 'console', 'cli'].map(
  (folder) => `${RUNTIME}/${folder}`,
)

/** The core imports no feature, not even its types or through an adapter, whatever ARCHITECTURE.md lists. */
export const coreImportsNoFeature: Rule = {
  appliesTo: (source) =>
    isPackageSource(source) &&
    isInFolder(source, [RUNTIME]) &&
    folderOf(source.path) !== undefined &&
    !isInFolder(source, ABOVE_THE_CORE),
  check: eachImport((source, specifier) =>
    ABOVE_THE_CORE.includes(folderOf(resolve(source, specifier) ?? '') ?? '')
      ? 'add a member to Feature in services/host/service-extension.ts instead'
      : undefined,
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
 * Code outside a folder that has an `index.ts` imports it only through that file, or through the `index.ts` of a
 * subfolder. A package entry point may also import a single adapter, because exporting an optional adapter from
 * `adapters/index.ts` would load its dependency for every user. `clocks.ts` imports the hybrid logical clock directly,
 * because the rest of `time` does not bundle for a browser.
 */
export const foldersAreImportedThroughIndex: Rule = {
  appliesTo: isPackageSource,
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
      if (folderOf(path) === undefined && owner === `${RUNTIME}/adapters`) return undefined
      if (path === `${RUNTIME}/clocks.ts` && target === `${RUNTIME}/base/time/hlc.ts`)
        return undefined
      return `import ${owner}/index.ts instead`
    })(sources)
  },
}

/** An `index.ts` contains only named re-exports. The exception is the list of features. */
export const indexFilesOnlyReExport: Rule = {
  appliesTo: ({ path }) =>
    /^packages\/[^/]+\/src\/(.+\/)?index\.ts$/.test(path) &&
    path !== `${RUNTIME}/features/index.ts`,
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
    return /^holdfast(\/(internal|http))?$/.test(specifier)
      ? undefined
      : "use 'holdfast', 'holdfast/http', 'holdfast/internal' or a relative path"
  }),
}

function isOwnPackage(specifier: string): boolean {
  return /^holdfast(-dev)?(\/|$)/.test(specifier)
}

/** The runtime imports third-party packages only in its adapters and its CLI. */
export const thirdPartyImportsStayInAdapters: Rule = {
  appliesTo: (source) =>
    !isTest(source) &&
    isInFolder(source, [RUNTIME]) &&
    !isInFolder(source, [`${RUNTIME}/adapters`, `${RUNTIME}/cli`]),
  check: eachImport(({ path }, specifier) =>
    /^(\.|node:)/.test(specifier) || PURE_LIBRARIES.get(specifier) === path
      ? undefined
      : 'only adapters and cli may import other packages',
  ),
}

/** The exceptions that ARCHITECTURE.md names, each with the one file that may import it. */
const PURE_LIBRARIES: ReadonlyMap<string, string> = new Map([
  ['croner', `${RUNTIME}/base/time/cron.ts`],
])

/** No file imports itself, directly or indirectly. Type-only and dynamic imports count. */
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
