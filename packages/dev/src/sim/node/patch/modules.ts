/**
 * Module loader hooks that give each incarnation of a Holdfast service its own module instances.
 * Programs have their own loader (`../loader`).
 *
 * Node.js caches ES modules by URL, including the query string. The entry is imported with a unique
 * query string (the tag), and every module that it imports inherits the tag, so all of them are
 * evaluated again. CommonJS ignores query strings, so each incarnation has its own CommonJS cache
 * for unshared modules.
 *
 * Invariants:
 *   shared-packages-load-once: A package in `node_modules` is loaded once, unless it is isolated. Holdfast's own
 *     modules are always loaded once.
 *   late-require-gets-own-instance: An incarnation that requires a module late or repeatedly gets its own instance,
 *     regardless of which processes have started since.
 */
import Module from 'node:module'
import { pathToFileURL } from 'node:url'
import { type ExecutionContext, currentExecutionContext } from '../../kernel/current-process.ts'
import { importOptional, isFrameworkFrame } from 'holdfast/internal'
import { RUNTIME_PACKAGE } from '../../../platform/index.ts'

const TAG = /\?holdfast=\d+$/

const PACKAGE_NAME = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//

/** A CommonJS module cache, keyed by path. */
type Cache = Record<string | symbol, unknown>

/** The property of `Module` from which Node.js reads the cache on every `require`. */
const CACHE_PROPERTY = '_cache'

/** The private CommonJS cache of each incarnation. */
const caches = new WeakMap<ExecutionContext, Cache>()

/** The tag of each incarnation. */
const tags = new WeakMap<ExecutionContext, string>()

/** The packages that user modules have imported and that all processes share. */
const importedPackages = new Set<string>()

/**
 * Returns the shared packages that user modules have imported so far. Any of them may keep state.
 */
export function sharedPackages(): readonly string[] {
  return [...importedPackages].toSorted()
}

/** Installs the loader hooks and returns a function that removes them. */
export function installModuleHooks(isolated: readonly string[]): () => void {
  const isShared = createSharedPredicate(isolated)
  const hooks = Module.registerHooks({
    resolve: (specifier, context, next) => {
      isInRequireShortcut = false
      const resolved = next(specifier, context)
      const parent = context.parentURL ?? ''
      const name = PACKAGE_NAME.exec(resolved.url)?.[1]
      if (
        name !== undefined &&
        name !== RUNTIME_PACKAGE &&
        !isShared(parent) &&
        isShared(resolved.url)
      )
        importedPackages.add(name)
      // A CommonJS module has no tag in its URL, so its `import()` takes the tag of the process.
      const actor = currentExecutionContext()
      const inherits = !context.conditions.includes('require') && !isShared(parent)
      const tag = TAG.exec(parent)?.[0] ?? (inherits ? actor && tags.get(actor) : undefined)
      if (tag === undefined || isShared(resolved.url)) return resolved
      return { ...resolved, url: resolved.url + tag }
    },
  })
  // The Node.js typings omit this property.
  const shared = Reflect.get(Module, CACHE_PROPERTY) as Cache
  Reflect.set(Module, CACHE_PROPERTY, createCacheProxy(shared, isShared))
  const restoreLoad = watchRequireShortcut()
  return () => {
    restoreLoad()
    Reflect.set(Module, CACHE_PROPERTY, shared)
    hooks.deregister()
  }
}

/** True between the start of a `require` and its call to the resolve hook. */
let isInRequireShortcut = false

/**
 * Before it resolves a specifier, `require` looks in the cache if it has seen the same specifier in
 * the same folder. It treats an entry that is not loaded yet as a circular import, and returns `{}`.
 * `import` creates such entries for the files that a CommonJS module re-exports, so the second
 * process to import an isolated package would get nothing. The cache proxy therefore reports a miss
 * during this lookup. Returns a function that restores the loader.
 */
function watchRequireShortcut(): () => void {
  // The Node.js typings omit this function. Its second argument is the requiring module.
  const load = Reflect.get(Module, '_load') as (...args: unknown[]) => unknown
  Reflect.set(Module, '_load', (...args: unknown[]) => {
    isInRequireShortcut = args[1] instanceof Module
    try {
      return load.apply(Module, args)
    } finally {
      isInRequireShortcut = false
    }
  })
  return () => Reflect.set(Module, '_load', load)
}

/**
 * Returns a proxy that routes each cache access to the current incarnation's cache or to the shared
 * one.
 */
function createCacheProxy(shared: Cache, isShared: (url: string) => boolean): Cache {
  const selectCache = (path: string | symbol): Cache => {
    const actor = currentExecutionContext()
    const own = actor && caches.get(actor)
    if (own === undefined) return shared
    return isShared(pathToFileURL(String(path)).href) ? shared : own
  }
  return new Proxy(shared, {
    get: (_, path): unknown => {
      const cache = selectCache(path)
      const isShortcut = isInRequireShortcut
      isInRequireShortcut = false
      return isShortcut && cache !== shared ? undefined : cache[path]
    },
    set: (_, path, module) => Reflect.set(selectCache(path), path, module),
    deleteProperty: (_, path) => Reflect.deleteProperty(selectCache(path), path),
  })
}

let evaluations = 0

/** Imports a file for the current process, as if it had never been imported before. */
export async function importFresh(entry: URL): Promise<Readonly<Record<string, unknown>>> {
  const actor = currentExecutionContext()
  const tag = `?holdfast=${++evaluations}`
  if (actor !== undefined) {
    caches.set(actor, {})
    tags.set(actor, tag)
  }
  return importOptional(entry.href + tag)
}

function createSharedPredicate(isolated: readonly string[]): (url: string) => boolean {
  const isolatedPaths = isolated.map((name) => `/node_modules/${name}/`)
  return (url) =>
    !url.startsWith('file:') ||
    isFrameworkFrame(url) ||
    (url.includes('/node_modules/') && !isolatedPaths.some((part) => url.includes(part)))
}
