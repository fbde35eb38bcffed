/**
 * Converts TypeScript and ES modules to function bodies that the module registry can run.
 *
 * SWC removes the types and rewrites `import` and `export` to CommonJS. Each `require` that it
 * generated is then replaced by `yield`, so that the registry can answer it at once or after a
 * top-level `await`. The replacements keep line numbers, so SWC's source map stays valid.
 *
 * SWC compiles one file at a time. Three of its differences from `tsc` break real projects and are
 * corrected here: the position of imports, nullable types and imported enums in decorator metadata.
 */
import { hash } from 'node:crypto'
import { createRequire } from 'node:module'
import type { Options } from '@swc/core'
import { type Import, parse } from 'es-module-lexer'
import { isError } from 'holdfast/internal'
import { readCached, writeCached } from '../disk-cache.ts'
import { isTypeScript } from './resolve.ts'
import { findProjectConfig, type ProjectConfig } from './tsconfig.ts'
import { replaceSourceImports } from './wasm-modules.ts'

/** Replaces the keyword in `import()` and `import.meta`. It has the same length. */
export const IMPORT = '$mport'

/** A global that replaces `import()` in code that is evaluated from a string. */
export const EVALUATED_IMPORT = '$holdfastImport'

/** The body of a generator function, with its source map as JSON. */
export interface Transpiled {
  readonly code: string
  readonly map: string | undefined
  /** False if the file has no `import` or `export` statements. */
  readonly isModule: boolean
}

const CACHE_KEY = 'transpiled files'

/** The latest result for each path, with the hash of what it was made from. */
let saved: Map<string, Transpiled & { readonly input: string }> | undefined
let hasChanged = false

/** Transpiles a file. `isEsm` is true if Node.js would run it as an ES module. */
export function transpile(path: string, source: string, isEsm: boolean): Transpiled {
  const { options } = findProjectConfig(path)
  const input = hash('sha1', JSON.stringify([source, isEsm, options]))
  saved ??= readCached(CACHE_KEY) ?? new Map()
  const known = saved.get(path)
  if (known?.input === input) return known
  const transpiled = { ...convert(path, replaceSourceImports(source), isEsm), input }
  saved.set(path, transpiled)
  hasChanged = true
  return transpiled
}

/** Writes what has been transpiled to the disk cache, as one entry. */
export function saveTranspiled(): void {
  if (hasChanged) writeCached(CACHE_KEY, () => saved)
  hasChanged = false
}

function convert(path: string, source: string, isEsm: boolean): Transpiled {
  // The addon is loaded on first use, so that simulations without programs do not pay for it.
  const swc = createRequire(import.meta.url)('@swc/core') as typeof import('@swc/core')
  const { options } = findProjectConfig(path)
  const isTyped = isTypeScript(path)
  const ignoresNull = isTyped && (options?.strictNullChecks ?? options?.strict) !== true
  const typed = ignoresNull && options?.emitDecoratorMetadata ? removeNullTypes(source) : source
  const marked = isTyped && !isEsm ? markImportPositions(typed) : typed
  try {
    const { code, map } = swc.transformSync(marked, toSwcOptions(path, options))
    const body = yieldImports(unshadowObject(code)).replace(
      METADATA_CALL,
      `${IMPORT}.metadata(metadataKey, metadataValue)`,
    )
    return { code: renameImportKeyword(body), map, isModule: isEsm || MODULE_SYNTAX.test(source) }
  } catch (error) {
    throw toSyntaxError(error, path)
  }
}

/** SWC's helpers use `Object` even in a module that declares its own, as TypeBox does. */
function unshadowObject(code: string): string {
  if (!/^(?:var|let|const|function|class) Object\b/m.test(code)) return code
  return code.replaceAll(
    /(?<![\w$.])Object\.(?=defineProperty|getOwnPropertyD|keys|prototype)/g,
    'globalThis.$&',
  )
}

const METADATA_CALL = 'Reflect.metadata(metadataKey, metadataValue)'
const MODULE_SYNTAX = /(?:^|[;}])\s*export\b(?!\s*=)/m

function toSwcOptions(path: string, options: ProjectConfig['options']): Options {
  const hasLegacyDecorators = options?.experimentalDecorators === true
  const hasClassFields = options?.target === undefined || /next|202[2-9]/i.test(options.target)
  return {
    filename: path,
    swcrc: false,
    sourceMaps: true,
    inputSourceMap: false,
    inlineSourcesContent: false,
    isModule: 'unknown',
    minify: false,
    module: {
      type: 'commonjs',
      importInterop: 'none',
      ignoreDynamic: true,
      preserveImportMeta: true,
    },
    jsc: {
      target: 'es2022',
      keepClassNames: true,
      // A comment could come between the generated imports.
      minify: { compress: false, mangle: false, format: { comments: false } },
      parser: isTypeScript(path)
        ? { syntax: 'typescript', decorators: true, tsx: path.endsWith('x') }
        : {
            syntax: 'ecmascript',
            decorators: true,
            explicitResourceManagement: true,
            jsx: path.endsWith('x'),
          },
      transform: {
        ...(hasLegacyDecorators ? { legacyDecorator: true } : { decoratorVersion: '2022-03' }),
        decoratorMetadata: hasLegacyDecorators && options.emitDecoratorMetadata === true,
        useDefineForClassFields:
          options?.useDefineForClassFields ??
          (hasClassFields && !(hasLegacyDecorators && options.target === undefined)),
        verbatimModuleSyntax: options?.verbatimModuleSyntax === true,
        react: { runtime: 'automatic', importSource: options?.jsxImportSource ?? 'react' },
      },
    },
  }
}

const NULLABLE_PROPERTY =
  /^([ \t]*(?:@.*\) +|@\w+ +)?(?:[a-z]+ )*\w+[?!]?: *[\w.[\]]+)((?: *\| *(?:null|undefined)\b)+)/gm

/** Without `strictNullChecks`, `tsc` records `string | null` as `String`, and SWC as `Object`. */
function removeNullTypes(source: string): string {
  return source.replaceAll(NULLABLE_PROPERTY, (all, kept: string) => kept.padEnd(all.length))
}

/**
 * `tsc` runs each import where it is written, and SWC moves them all to the top. Projects rely on
 * the former when they call `dotenv.config()` between two imports.
 */
function markImportPositions(source: string): string {
  return findImports(source)
    .filter((each) => (each.type === 'static' || each.type === 'reexport-star') && !each.typeOnly)
    .reduceRight(
      (text, { importStart: start, specifier }) =>
        `${text.slice(0, start)};${IMPORT}.at(${JSON.stringify(specifier)});${text.slice(start)}`,
      source,
    )
}

const GENERATED_IMPORT = String.raw`(?:const (_[\w$]*) = )?((?:_export_star\()?)require\((".*")\)((?:, exports\))?);\n`
const GENERATED_IMPORTS = new RegExp(`^(?:${GENERATED_IMPORT})+`, 'm')
const IMPORT_POSITION = /\$mport\.at\((".*?")\);/g

/** SWC writes its `require` calls on consecutive lines, above the code of the module. */
function yieldImports(code: string): string {
  const block = GENERATED_IMPORTS.exec(code)
  if (block === null || code.lastIndexOf('`', block.index) !== -1)
    return code.replaceAll(IMPORT_POSITION, '')
  const moved = new Map<string, string>()
  const rewrite = (_: string, ...groups: (string | undefined)[]): string => {
    const [name, before = '', specifier = '', after = ''] = groups
    const statement = `${name === undefined ? '' : `${name} = `}${before}(yield ${specifier})${after};`
    const declaration = name === undefined ? '' : `let ${name};`
    if (!code.includes(`${IMPORT}.at(${specifier});`)) return `${declaration}${statement}\n`
    moved.set(specifier, (moved.get(specifier) ?? '') + statement)
    return `${declaration}\n`
  }
  const header = block[0].replaceAll(new RegExp(GENERATED_IMPORT, 'g'), rewrite)
  const rest = code.slice(block.index + block[0].length)
  const body = rest.replaceAll(IMPORT_POSITION, (_, specifier: string) => {
    const statement = moved.get(specifier) ?? ''
    moved.delete(specifier)
    return statement
  })
  return code.slice(0, block.index) + header + body
}

/** Packages write `Function('return import(path)')` so that `tsc` does not rewrite the import. */
const IMPORT_IN_STRING = /(\b(?:Function|eval)\((?:\s*['"]\w+['"],)*\s*['"`][^'"`\n]*?)\bimport\(/g

/** Routes `import()` and `import.meta` to the registry. */
export function renameImportKeyword(code: string): string {
  if (!/\bimport\s*[(.]/.test(code)) return code
  return findImports(code)
    .filter(({ type }) => type === 'dynamic' || type === 'import-meta')
    .reduce(
      (text, { importStart: start }) =>
        text.slice(0, start) + IMPORT + text.slice(start + IMPORT.length),
      code,
    )
    .replaceAll(IMPORT_IN_STRING, (_, before: string) => `${before}${EVALUATED_IMPORT}(`)
}

function findImports(source: string): readonly Import[] {
  try {
    return parse(source)[0]
  } catch {
    // The compiler reports invalid syntax with a better message.
    return []
  }
}

/** SWC reports a drawing of the source. The first line of the result has what a report needs. */
function toSyntaxError(error: unknown, path: string): SyntaxError {
  const text = isError(error) ? error.message : String(error)
  const reason = /^\s*[x×] (.+)$/m.exec(text)?.[1] ?? text.trim()
  const line = /,-\[.*:(\d+):\d+\]/.exec(text)?.[1] ?? '1'
  const result = new SyntaxError(`${reason}\n${text}`)
  result.stack = `SyntaxError: ${reason}\n    at ${path}:${line}:1`
  return result
}

/**
 * Returns the type that `tsc` records in decorator metadata. For an imported enum, SWC passes the
 * enum's object, where `tsc` passes `String` or `Number`.
 */
export function toMetadataType(type: unknown): unknown {
  if (Array.isArray(type)) return type.map(toMetadataType)
  if (typeof type !== 'object' || type === null) return type
  const kinds = new Set(Object.values(type).map((value) => typeof value))
  if (kinds.size === 1 && kinds.has('string')) return String
  return kinds.size === 2 && kinds.has('string') && kinds.has('number') ? Number : Object
}
