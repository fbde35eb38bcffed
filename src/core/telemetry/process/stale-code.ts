/**
 * Warns when work runs under `next dev` with code that has been edited since.
 *
 * That server evaluates `instrumentation.ts` once, and never again. Turbopack does not even rebuild that bundle, so
 * there is no new code that a worker could load. The source maps of the loaded bundles say which files it came from.
 *
 * Rejected: comparing the functions of a job that a route has declared again. That misses helpers, and every job that
 * no route imports.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { TelemetryListener } from '../events.ts'

/** These follow a run of the application's code. */
const WORK_EVENTS: ReadonlySet<string> = new Set([
  'job',
  'workflow',
  'event.consumed',
  'request.completed',
])

/** Matches packages, and the bundles that have only packages. */
const PACKAGES = /node_modules|vendor-chunks/

interface SourceMapJson {
  readonly sources?: readonly (string | null)[]
  readonly sections?: readonly { readonly map: SourceMapJson }[]
}

/** Under `next dev`, returns a listener that also reports each edit once. Elsewhere it returns `next`. */
export function withStaleCodeWarning(next: TelemetryListener): TelemetryListener {
  const { env } = process
  if (env['NODE_ENV'] !== 'development' || env['NEXT_RUNTIME'] !== 'nodejs') return next
  const modified = new Map(listLoadedSources().map((file) => [file, modifiedMs(file)]))
  return (event) => {
    for (const [file, knownMs] of WORK_EVENTS.has(event.type) ? modified : []) {
      const currentMs = modifiedMs(file)
      if (currentMs === knownMs) continue
      modified.set(file, currentMs)
      process.emitWarning(
        `Holdfast is running old code: ${file} has changed, and \`next dev\` does not reload a worker. ` +
          'Restart it, or run the worker beside it with `tsx watch` (docs/library/nextjs.md).',
      )
    }
    return next(event)
  }
}

function listLoadedSources(): readonly string[] {
  const { createRequire, findSourceMap } = process.getBuiltinModule('node:module')
  return Object.keys(createRequire(process.execPath).cache)
    .filter(isOwnCode)
    .flatMap((file) => [file, ...listWebpackModules(file)])
    .flatMap((script) => sourcesOf(findSourceMap(script)?.payload ?? {}))
    .filter(isOwnCode)
}

/** Turbopack has a source map for each bundle, and webpack one for each module in it. */
function listWebpackModules(bundle: string): readonly string[] {
  const text = existsSync(bundle) ? readFileSync(bundle, 'utf8') : ''
  return text.match(/(?<=sourceURL=)webpack-internal:[^\\]+/g) ?? []
}

function sourcesOf({ sources = [], sections = [] }: SourceMapJson): readonly string[] {
  const files = sources.flatMap((url) =>
    url?.startsWith('file:') === true ? fileURLToPath(url) : [],
  )
  return [...files, ...sections.flatMap(({ map }) => sourcesOf(map))]
}

function isOwnCode(file: string): boolean {
  return !PACKAGES.test(file)
}

function modifiedMs(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs
}
