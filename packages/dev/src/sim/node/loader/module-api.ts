/**
 * A program's own `node:module`, with the `module` and `require` objects of CommonJS.
 *
 * Packages patch this API to compile TypeScript or to instrument other packages. Their patches stay
 * in the incarnation and are not called, since the registry does the loading. The exception is
 * `_resolveFilename`, through which packages such as `module-alias` declare path aliases.
 */
import HostModule from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The `module` object of a file. */
export type ModuleRecord = Omit<NodeJS.Module, 'exports'> & { exports: unknown }

/** The module system of one incarnation. */
export interface ModuleApi {
  readonly Module: new (path: string, parent?: ModuleRecord) => ModuleRecord
  /** `require.cache`. */
  readonly cache: Record<string, ModuleRecord | undefined>
  createRequire(module: ModuleRecord): unknown
  /** Lists `.ts` in `require.extensions`, from which packages conclude that `ts-node` is in use. */
  announceTypeScript(): void
  /** Returns what a patched `_resolveFilename` maps a specifier to. */
  applyAliases(specifier: string, from: string): string | undefined
}

/** The operations of the registry that the API is built on. */
export interface Loader {
  resolve(specifier: string, from: string): string
  require(specifier: string, parent: ModuleRecord): unknown
  main(): unknown
}

const noop = (): void => {}
// The typings of Node.js omit this function.
const listSearchPaths = Reflect.get(HostModule, '_nodeModulePaths') as (folder: string) => string[]

/** Creates the API for one registry. */
export function createModuleApi(loader: Loader): ModuleApi {
  const cache: ModuleApi['cache'] = {}
  const extensions: Record<string, () => void> = { '.js': noop, '.json': noop, '.node': noop }
  const Module = createModuleClass(loader)
  const createRequire = (module: ModuleRecord): unknown => {
    const resolve = (specifier: string, options?: { readonly paths?: readonly string[] }): string =>
      resolveInFolders(
        loader,
        specifier,
        options?.paths?.map((each) => join(each, '_')) ?? [module.filename],
      )
    const require = (specifier: string): unknown => loader.require(specifier, module)
    resolve.paths = (): readonly string[] => module.paths
    return Object.assign(require, { resolve, cache, extensions, main: loader.main() })
  }
  let isAliasing = false
  const resolveFilename = (specifier: string, parent?: ModuleRecord): string =>
    isAliasing ? specifier : loader.resolve(specifier, parent?.filename ?? specifier)
  const statics = Object.assign(Module, HostModule, {
    Module,
    _cache: cache,
    _extensions: extensions,
    _resolveFilename: resolveFilename,
    _load: (specifier: string, parent: ModuleRecord) => loader.require(specifier, parent),
    _initPaths: noop,
    createRequire: (file: string | URL) =>
      createRequire(
        new Module(String(file).startsWith('file:') ? fileURLToPath(file) : String(file)),
      ),
    register: noop,
    registerHooks: () => ({ deregister: noop }),
    syncBuiltinESMExports: noop,
    enableCompileCache: () => ({ status: HostModule.constants.compileCacheStatus.DISABLED }),
  })
  const applyAliases = (specifier: string, from: string): string | undefined => {
    const patched = Reflect.get(statics, '_resolveFilename')
    if (patched === resolveFilename || isAliasing) return undefined
    isAliasing = true
    try {
      return patched.call(Module, specifier, cache[from])
    } finally {
      isAliasing = false
    }
  }
  const announceTypeScript = (): void => void (extensions['.ts'] ??= noop)
  return { Module, cache, createRequire, announceTypeScript, applyAliases }
}

function createModuleClass(loader: Loader): ModuleApi['Module'] {
  return class Module implements ModuleRecord {
    id: string
    filename: string
    path: string
    parent: NodeJS.Module | null | undefined
    exports: unknown = {}
    loaded = false
    isPreloading = false
    children: NodeJS.Module[] = []
    #paths: string[] | undefined

    constructor(path: string, parent?: ModuleRecord) {
      this.id = path
      this.filename = path
      this.path = dirname(path)
      this.parent = parent
    }

    get paths(): string[] {
      return (this.#paths ??= listSearchPaths(this.path))
    }

    set paths(paths: string[]) {
      this.#paths = paths
    }

    require(specifier: string): unknown {
      return loader.require(specifier, this)
    }
  }
}

function resolveInFolders(loader: Loader, specifier: string, files: readonly string[]): string {
  const [first = specifier, ...others] = files
  try {
    return loader.resolve(specifier, first)
  } catch (error) {
    if (others.length === 0) throw error
    return resolveInFolders(loader, specifier, others)
  }
}
