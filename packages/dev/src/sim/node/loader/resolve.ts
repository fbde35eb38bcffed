/**
 * Resolves a specifier to a file, by the rules of Node.js together with those of TypeScript runners:
 * path aliases, `baseUrl`, omitted extensions, directories, and `.js` specifiers that mean `.ts`.
 *
 * A project may be written for `node`, `tsc`, `ts-node` or `tsx`, so every rule applies to every
 * file. Results are cached for the life of the host process, because each restart resolves the same
 * specifiers again.
 */
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ResolverFactory } from 'oxc-resolver'
import { findProjectConfig, isInPackage } from './tsconfig.ts'

/** The condition that selects among a package's `exports`. */
export type Condition = 'import' | 'require'

const EXTENSIONS = ['.js', '.json', '.node', '.ts', '.tsx', '.mts', '.cts', '.mjs', '.cjs', '.jsx']
const SOURCE_EXTENSIONS = ['.ts', '.tsx', ...EXTENSIONS]
const ALIASES = {
  '.js': ['.js', '.ts', '.tsx'],
  '.mjs': ['.mjs', '.mts'],
  '.cjs': ['.cjs', '.cts'],
}

const resolvers = new Map<string, ResolverFactory>()
const results = new Map<string, Map<string, string>>()

/** True for a TypeScript file. */
export function isTypeScript(path: string): boolean {
  return /\.[cm]?tsx?$/.test(path)
}

/** Returns the real path of the file that `specifier` names in the file `from`, if there is one. */
export function resolveFile(
  specifier: string,
  from: string,
  condition: Condition,
): string | undefined {
  const known = results.getOrInsertComputed(from, () => new Map<string, string>())
  const key = `${condition} ${specifier}`
  const found = known.get(key) ?? search(specifier, from, condition)
  if (found !== undefined) known.set(key, found)
  return found
}

/** True if `specifier` names only type declarations, such as a `.d.ts` file or a `@types` package. */
export function isDeclarationOnly(specifier: string, from: string): boolean {
  const resolver = getResolver('import', true)
  return [specifier, ...findProjectConfig(from).matchPaths(specifier)].some((each) =>
    /\.d\.[cm]?ts$/.test(resolver.resolveDtsSync(from, each).path ?? ''),
  )
}

function search(specifier: string, from: string, condition: Condition): string | undefined {
  const request = specifier.startsWith('file:') ? fileURLToPath(specifier) : specifier
  const isBare = !/^[./]/.test(request)
  const candidates = [...(isBare ? findProjectConfig(from).matchPaths(request) : []), request]
  // With a `baseUrl`, `tsc` leaves a specifier such as `config` unchanged, and the package wins.
  const installed = isBare ? tryResolve(request, from, condition) : undefined
  const hasAlias = Object.hasOwn(findProjectConfig(from).options?.paths ?? {}, request)
  if (installed !== undefined && !hasAlias && !isTypeScript(from)) return installed
  for (const candidate of candidates) {
    const path = tryResolve(candidate, from, condition)
    if (path !== undefined && !(path.endsWith('.json') && installed !== undefined)) return path
  }
  if (installed !== undefined || isInPackage(from)) return installed
  // A transpiled file uses `require`, but may import a package that has only an `import` export.
  const imported = tryResolve(request, from, 'import')
  if (imported !== undefined || !isBare || !isTypeScript(from)) return imported
  // `tsc` removes an import of types or `const enum`s, so it may name a file that is not exported.
  return getResolver(condition, false)
    .cloneWithOptions({ extensions: EXTENSIONS, exportsFields: [], nodePath: false })
    .sync(dirname(from), request).path
}

function tryResolve(request: string, from: string, condition: Condition): string | undefined {
  const prefersSource = isTypeScript(from) && /^[./]/.test(request) && !isInPackage(request)
  const { path } = getResolver(condition, prefersSource).sync(dirname(from), request)
  return path?.replace(/\?.*$/, '')
}

function getResolver(condition: Condition, prefersSource: boolean): ResolverFactory {
  const key = `${condition} ${prefersSource}`
  const existing = resolvers.get(key)
  if (existing !== undefined) return existing
  // The addon is loaded on first use, so that simulations without programs do not pay for it.
  const oxc = createRequire(import.meta.url)('oxc-resolver') as typeof import('oxc-resolver')
  const resolver = new oxc.ResolverFactory({
    conditionNames: ['node', 'node-addons', 'module-sync', condition, ...hostConditions()],
    extensions: prefersSource ? SOURCE_EXTENSIONS : EXTENSIONS,
    extensionAlias: ALIASES,
    nodePath: false,
  })
  resolvers.set(key, resolver)
  return resolver
}

/** Returns the conditions that the host was started with, such as `--conditions=development`. */
function hostConditions(): readonly string[] {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ')
  return Array.from(flags.matchAll(/(?:--conditions|-C)[= ](\S+)/g), ([, name = '']) => name)
}
