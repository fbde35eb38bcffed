/**
 * Modules of their own for each incarnation of a service, and a `pg` that is simulated.
 *
 * Intuition: Node keeps a module by its URL, and a URL may end in a query. The entry is imported with a
 * query that nobody had before; every module that it imports inherits it, so all are evaluated again.
 * CommonJS forgets queries, so there each incarnation has a cache of its own for what it does not share.
 *
 * Invariants:
 *   M1. What lies in `node_modules` is loaded once, unless it is isolated; what Holdfast itself
 *       consists of, always once.
 *   M2. Outside of the simulation `pg` is the real one.
 *   M3. Whoever requires a module late, or again, gets his own, whatever was started meanwhile.
 *   M4. A program's entry is its main module, as if `node` had been started with it. No other module is.
 */
import { realpathSync } from 'node:fs'
import Module, { type LoadFnOutput, registerHooks } from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { type Actor, currentActor } from '../current-process.ts'
import { currentHousehold } from '../programs/process-environment.ts'
import { addFrameworkFolder, isOwn } from 'holdfast/internal'

const TAG = /\?holdfast=\d+$/

/** The stand-in for `pg`. */
const PG = new URL(
  `../programs/pg${import.meta.url.slice(import.meta.url.lastIndexOf('.'))}`,
  import.meta.url,
).href
/** The same with a default export, as most programs import it, and the package in which its pool lives. */
const PG_WITH_DEFAULT = 'holdfast:pg'
const PG_POOL = 'holdfast:pg-pool'
const SOURCES: ReadonlyMap<string, string> = new Map([
  [
    PG_WITH_DEFAULT,
    `export * from '${PG}'
    import * as pg from '${PG}'
    export { pg as default }`,
  ],
  [PG_POOL, `export { Pool as default, Pool as 'module.exports' } from '${PG}'`],
])

const PACKAGE_NAME = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//

const REPLACED = /^pg(-pool)?(?:\/.*)?$/

addFrameworkFolder(new URL('../..', import.meta.url))

/** The modules of CommonJS, by path. */
type Cache = Record<string | symbol, unknown>

/** Where Node looks for it each time that something is required. */
const CACHE = '_cache'

/** What belongs to one incarnation alone. */
const caches = new WeakMap<Actor, Cache>()

/** The entry of a plain service's process. */
interface Main {
  readonly path: string
  /** The URL under which it is imported, with the tag of the process. */
  readonly url: string
  readonly argv: string[]
}

const mains = new WeakMap<Actor, Main>()

/** The packages that user modules have imported and that all processes share. */
const importedPackages = new Set<string>()

/** The names of the shared packages that user modules have imported so far. Any of them may keep state. */
export function sharedPackages(): readonly string[] {
  return [...importedPackages].toSorted()
}

function currentMain(): Main | undefined {
  const actor = currentActor()
  return actor && mains.get(actor)
}

/** `process.argv` of the running plain service, or `undefined` outside of one. */
export function currentArgv(): string[] | undefined {
  return currentMain()?.argv
}

/** The running plain service's entry, if it is a CommonJS module. Node copies this to `require.main`. */
export function currentMainModule(): unknown {
  const actor = currentActor()
  const main = currentMain()
  return actor && main && caches.get(actor)?.[main.path]
}

/** Watches imports from now on. The result ends it. */
export function installModules(isolated: readonly string[]): () => void {
  const isShared = sharing(isolated)
  const hooks = registerHooks({
    resolve: (specifier, context, next) => {
      const replaced = currentHousehold() && REPLACED.exec(specifier)
      if (replaced) {
        const pg = context.conditions.includes('require') ? PG : PG_WITH_DEFAULT
        return { url: replaced[1] === undefined ? pg : PG_POOL, shortCircuit: true }
      }
      const resolved = next(specifier, context)
      const parent = context.parentURL ?? ''
      const name = PACKAGE_NAME.exec(resolved.url)?.[1]
      if (name !== undefined && name !== 'holdfast' && !isShared(parent) && isShared(resolved.url))
        importedPackages.add(name)
      // A CommonJS module has no tag in its URL, so its `import()` takes the tag of the entry.
      const inheritsFromMain = !context.conditions.includes('require') && !isShared(parent)
      const main = inheritsFromMain ? currentMain()?.url : undefined
      const tag = (TAG.exec(parent) ?? TAG.exec(main ?? ''))?.[0]
      if (tag === undefined || isShared(resolved.url)) return resolved
      return { ...resolved, url: resolved.url + tag }
    },
    load: (url, context, next) => {
      const source = SOURCES.get(url)
      if (source !== undefined) return { format: 'module', source, shortCircuit: true }
      const loaded = next(url, context)
      return url === currentMain()?.url ? asMain(url, loaded) : loaded
    },
  })
  // Node's types leave it out.
  const shared = Reflect.get(Module, CACHE) as Cache
  Reflect.set(Module, CACHE, divided(shared, isShared))
  return () => {
    Reflect.set(Module, CACHE, shared)
    hooks.deregister()
  }
}

/** Gives an ES module the `import.meta` of a main module. The code goes on line 1, so no line number changes. */
function asMain(url: string, loaded: LoadFnOutput): LoadFnOutput {
  const { format, source } = loaded
  if (format?.startsWith('module') !== true || source === undefined) return loaded
  const text = typeof source === 'string' ? source : new TextDecoder().decode(source)
  const untagged = JSON.stringify(url.replace(TAG, ''))
  const prefix = `import.meta.main = true; import.meta.url = ${untagged};`
  return { ...loaded, source: prefix + text.replace(/^\uFEFF?#!/, '//') }
}

/** An object in which everybody finds something else, so a proxy. */
function divided(shared: Cache, isShared: (url: string) => boolean): Cache {
  const cacheOf = (path: string | symbol): Cache => {
    const actor = currentActor()
    const own = actor && caches.get(actor)
    if (own === undefined) return shared
    return path === currentMain()?.path || !isShared(pathToFileURL(String(path)).href)
      ? own
      : shared
  }
  return new Proxy(shared, {
    get: (_, path): unknown => cacheOf(path)[path],
    set: (_, path, module: object) => {
      if (path === currentMain()?.path) Object.assign(module, { id: '.', parent: null })
      return Reflect.set(cacheOf(path), path, module)
    },
    deleteProperty: (_, path) => Reflect.deleteProperty(cacheOf(path), path),
  })
}

let evaluations = 0

/** Imports a file as if it had never been imported, for whoever runs now. */
export async function importFresh(entry: URL): Promise<Readonly<Record<string, unknown>>> {
  const actor = currentActor()
  if (actor !== undefined) caches.set(actor, {})
  // A module's namespace is a record of its exports.
  return (await import(`${entry.href}?holdfast=${++evaluations}`)) as Readonly<
    Record<string, unknown>
  >
}

/** Imports the entry of the running plain service as its main module (M4). */
export async function importMain(entry: URL): Promise<Readonly<Record<string, unknown>>> {
  const actor = currentActor()
  // Node identifies a module by its real path, and guards compare that with `process.argv[1]`.
  const path = realpathSync(fileURLToPath(entry))
  const file = pathToFileURL(path)
  const url = `${file.href}?holdfast=${evaluations + 1}`
  if (actor !== undefined) mains.set(actor, { path, url, argv: [process.execPath, path] })
  return importFresh(file)
}

function sharing(isolated: readonly string[]): (url: string) => boolean {
  const own = isolated.map((name) => `/node_modules/${name}/`)
  return (url) =>
    !url.startsWith('file:') ||
    isOwn(url) ||
    (url.includes('/node_modules/') && !own.some((part) => url.includes(part)))
}
