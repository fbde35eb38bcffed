/**
 * The module registry of one incarnation of a program. It takes the place of the Node.js loader.
 *
 * Node.js never frees an ES module and compiles every copy again, so it cannot give each of
 * thousands of restarts its own modules. The registry runs functions that were compiled once, and is
 * garbage collected with its incarnation (ADR 0070).
 *
 * Invariants:
 *   incarnations-share-no-module: Two incarnations share no module, except for Holdfast's own, native addons and those
 *     listed in `replacements.ts`.
 *   modules-are-evaluated-once: A module is evaluated at most once for each incarnation, unless it throws or is deleted
 *     from `require.cache`.
 *   loading-takes-no-time: Loading takes no simulated time and no real asynchronous work.
 *   entry-is-the-main-module: The entry is the main module, as if `node` had been started with it. No other module is.
 */
import { createRequire, isBuiltin } from 'node:module'
import { delimiter, dirname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isFrameworkFrame } from 'holdfast/internal'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { isModuleNamespaceObject } from 'node:util/types'
import { type CompiledFile, compileFile, readJson } from './compile.ts'
import { createModuleApi, type ModuleApi, type ModuleRecord } from './module-api.ts'
import { toCyclicNamespace, toNodeNamespace, toTranspiledNamespace } from './namespace.ts'
import { loadAddon } from './native-addons.ts'
import { adjustPackage, findReplacement, isCompilerHook, isSharedPackage } from './replacements.ts'
import { type Condition, isDeclarationOnly, isTypeScript, resolveFile } from './resolve.ts'
import { toMetadataType } from './transpile.ts'
import { hasModuleInterop, isInPackage } from './tsconfig.ts'

/** What the modules of one incarnation see of their process. */
export interface ModuleScope {
  readonly global: object
  readonly process: NodeJS.Process
  readonly console: object
  /** Returns a built-in module, by its name without `node:`. */
  readonly loadBuiltin: (name: string) => unknown
  /** The files that are loaded in place of some specifiers. */
  readonly mocks: ReadonlyMap<string, string>
  /** Receives each module once it has been evaluated. */
  readonly onLoad?: ((module: ModuleRecord) => void) | undefined
}

/** The state of a module that is not part of the `module` object. */
interface Loading {
  /** True if its exports are a module namespace. */
  isModule: boolean
  /** Set while it waits for a top-level `await`. */
  pending?: Promise<void> | undefined
  /** The module that it is importing. */
  awaited?: ModuleRecord | undefined
  nodeNamespace?: object
}

type Steps = Generator<string, void, unknown> | AsyncGenerator<string, void, unknown>

const requireInHost = createRequire(import.meta.url)

/** Loads the modules of one incarnation. */
export class ModuleRegistry {
  /** The program's `node:module`. */
  readonly api: ModuleApi
  readonly #scope: ModuleScope
  readonly #states = new WeakMap<ModuleRecord, Loading>()
  /** Built-in and replaced modules, which are not in `require.cache`. */
  readonly #virtual = new Map<string, ModuleRecord>()
  #mainPath: string | undefined

  constructor(scope: ModuleScope) {
    this.#scope = scope
    this.api = createModuleApi({
      resolve: (specifier, from) => this.#resolve(specifier, from, 'require'),
      require: (specifier, parent) => this.#require(specifier, parent),
      main: () => this.#scope.process.mainModule,
    })
  }

  /** Runs a file as the main module, and returns its exports. */
  async runMain(file: string): Promise<Readonly<Record<string, unknown>>> {
    this.#mainPath = this.#resolve(file, file, 'import')
    this.#scope.process.argv[1] = this.#mainPath
    // An installed tool may be one that its project starts through `ts-node`.
    if (isTypeScript(this.#mainPath) || isInPackage(this.#mainPath)) this.api.announceTypeScript()
    // A namespace is a record of exports.
    return (await this.import(this.#mainPath, file)) as Readonly<Record<string, unknown>>
  }

  /** Implements `import()` in the file `from`. */
  async import(specifier: string, from: string, format = 'esm'): Promise<object> {
    await Promise.resolve()
    const module = this.#load(specifier, from, format === 'transpiled' ? 'require' : 'import')
    await this.#stateOf(module).pending
    return this.#toNamespace(module, format, from)
  }

  #require(specifier: string, parent: ModuleRecord): unknown {
    const module = this.#load(specifier, parent.filename, 'require', parent)
    const { pending, isModule } = this.#stateOf(module)
    if (pending !== undefined) {
      const message = `Cannot require '${specifier}', which uses top-level await. Use import() instead.`
      throw Object.assign(new Error(message), { code: 'ERR_REQUIRE_ASYNC_MODULE' })
    }
    const exports = Object(module.exports) as Record<string, unknown> // Any object has this type.
    return isModule && 'module.exports' in exports ? exports['module.exports'] : module.exports
  }

  #resolve(specifier: string, from: string, condition: Condition): string {
    const found = this.#find(specifier, from, condition)
    if (found !== undefined) return found
    const fix = /^[./]/.test(specifier)
      ? 'If the file is generated, run the build step first.'
      : "Install the project's dependencies, or declare the alias in the `paths` of tsconfig.json."
    const importer = from.split('/').slice(-2).join('/')
    const message = `Cannot find module '${specifier}' from ${importer}. ${fix}`
    const code = condition === 'import' ? 'ERR_MODULE_NOT_FOUND' : 'MODULE_NOT_FOUND'
    throw Object.assign(new Error(message), { code })
  }

  #find(specifier: string, from: string, condition: Condition): string | undefined {
    const { mocks, process } = this.#scope
    const mock = mocks.get(specifier)
    if (mock !== undefined && mock !== from) return mock
    if (isBuiltin(specifier)) return specifier
    return (
      runOutsideSimulation(() => resolveFile(specifier, from, condition)) ??
      (process.env['NODE_PATH']?.split(delimiter) ?? [])
        .map((folder) => resolve(process.cwd(), folder, specifier))
        .concat(this.api.applyAliases(specifier, from) ?? [])
        .map((path) => runOutsideSimulation(() => resolveFile(path, from, condition)))
        .find((path) => path !== undefined)
    )
  }

  #load(
    specifier: string,
    from: string,
    condition: Condition,
    parent?: ModuleRecord,
  ): ModuleRecord {
    const replace = this.#scope.mocks.has(specifier) ? undefined : findReplacement(specifier)
    if (isCompilerHook(specifier)) this.api.announceTypeScript()
    if (replace !== undefined)
      return this.#loadVirtual(specifier, () => replace(this.#scope.process))
    // The compiler keeps an import of types that decorator metadata mentions.
    const isMissing = isTypeScript(from) && this.#find(specifier, from, condition) === undefined
    if (isMissing && isDeclarationOnly(specifier, from))
      return this.#loadVirtual(specifier, () => ({}))
    const path = this.#resolve(specifier, from, condition)
    if (isBuiltin(path)) {
      const name = path.replace(/^node:/, '')
      return this.#loadVirtual(name, () => this.#scope.loadBuiltin(name))
    }
    const { cache } = this.api
    const cached = cache[path]
    if (cached !== undefined) return cached
    const module = new this.api.Module(path, parent ?? cache[from])
    if (path === this.#mainPath)
      this.#scope.process.mainModule = Object.assign(module, { id: '.', parent: null })
    cache[path] = module
    try {
      this.#evaluate(module)
    } catch (error) {
      Reflect.deleteProperty(cache, path)
      throw error
    }
    return module
  }

  #loadVirtual(name: string, create: () => unknown): ModuleRecord {
    const module =
      this.#virtual.get(name) ??
      Object.assign(new this.api.Module(name), { exports: create(), loaded: true })
    this.#virtual.set(name, module)
    return module
  }

  #stateOf(module: ModuleRecord): Loading {
    return this.#states.getOrInsertComputed(module, () => ({ isModule: false }))
  }

  #evaluate(module: ModuleRecord): void {
    const { filename: path } = module
    const state = this.#stateOf(module)
    const finish = (): void => {
      module.loaded = true
      state.pending = undefined
      adjustPackage(module)
      this.#scope.onLoad?.(module)
    }
    if (path.endsWith('.json')) module.exports = readJson(path)
    else if (path.endsWith('.node')) module.exports = loadAddon(path)
    else if (isFrameworkFrame(path) || isSharedPackage(path))
      module.exports = runOutsideSimulation((): unknown => requireInHost(path))
    else
      state.pending = this.#run(
        module,
        runOutsideSimulation(() => compileFile(path)),
      )?.then(finish)
    if (state.pending === undefined) finish()
  }

  #run(module: ModuleRecord, { format, isModule, bind }: CompiledFile): Promise<void> | undefined {
    const { global, process, console } = this.#scope
    const { exports, filename, path: folder } = module
    this.#stateOf(module).isModule = isModule
    if (isModule) Object.defineProperty(exports, '__esModule', { value: true, configurable: true })
    const body = bind(global, global, process, console, this.#createImport(filename, format))
    const result = body.call(
      exports,
      exports,
      this.api.createRequire(module),
      module,
      filename,
      folder,
    )
    // Every other format is compiled to a generator.
    return format === 'script'
      ? undefined
      : this.#advance(module, format, result as Steps, undefined)
  }

  /** Runs a module to its end. Returns a promise only if it or one of its imports has to wait. */
  #advance(
    module: ModuleRecord,
    format: string,
    steps: Steps,
    input: unknown,
  ): Promise<void> | undefined {
    const state = this.#stateOf(module)
    const onStep = (step: IteratorResult<string, void>): Promise<void> | undefined => {
      if (step.done === true) return undefined
      const condition = format === 'esm' ? 'import' : 'require'
      const imported = this.#load(step.value, module.filename, condition, module)
      const { pending } = this.#stateOf(imported)
      const resume = (): Promise<void> | undefined => {
        state.awaited = undefined
        return this.#advance(
          module,
          format,
          steps,
          this.#toNamespace(imported, format, module.filename),
        )
      }
      if (pending === undefined || this.#isWaitingFor(imported, module)) return resume()
      state.awaited = imported
      return pending.then(resume)
    }
    const next = steps.next(input)
    return next instanceof Promise ? next.then(onStep) : onStep(next)
  }

  /** True if `module` cannot finish before `other`, so that waiting for it would deadlock. */
  #isWaitingFor(module: ModuleRecord | undefined, other: ModuleRecord): boolean {
    if (module === undefined) return false
    return module === other || this.#isWaitingFor(this.#stateOf(module).awaited, other)
  }

  #toNamespace(module: ModuleRecord, format: string, importer: string): object {
    const state = this.#stateOf(module)
    if (state.isModule) {
      const isLenient = !module.loaded && isTypeScript(importer)
      return isLenient ? toCyclicNamespace(module) : (Object(module.exports) as object)
    }
    if (format === 'transpiled')
      return toTranspiledNamespace(module.exports, hasModuleInterop(importer))
    // Bundlers give CommonJS exports the tag of a namespace, but Node.js ignores it.
    if (isModuleNamespaceObject(module.exports)) return Object(module.exports) as object
    return (state.nodeNamespace ??= toNodeNamespace(module.exports))
  }

  /** Creates the object that stands for the `import` keyword in a file. */
  #createImport(filename: string, format: CompiledFile['format']): unknown {
    const load = async (specifier: unknown): Promise<object> =>
      this.import(String(specifier), filename, format)
    if (format === 'script') return load
    const meta = {
      url: toUrl(filename),
      filename,
      dirname: dirname(filename),
      main: filename === this.#mainPath,
      resolve: (specifier: string): string =>
        specifier.startsWith('.')
          ? new URL(specifier, meta.url).href
          : toUrl(this.#resolve(specifier, filename, 'import')),
    }
    return Object.assign(load, { meta, metadata: decorateWithMetadata })
  }
}

const urls = new Map<string, string>()

function toUrl(path: string): string {
  if (isBuiltin(path)) return path.replace(/^(?:node:)?/, 'node:')
  return urls.getOrInsertComputed(path, () => pathToFileURL(path).href)
}

/** Compiled code calls this only if `reflect-metadata` has defined `Reflect.metadata`. */
function decorateWithMetadata(key: string, type: unknown): unknown {
  const metadata = Reflect.get(Reflect, 'metadata') as (key: string, value: unknown) => unknown
  return metadata(key, toMetadataType(type))
}
