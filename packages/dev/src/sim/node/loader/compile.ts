/**
 * Compiles each file once for the host process, to a function that every simulated process can call.
 */
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { compileFunction } from 'node:vm'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { progress } from '../../kernel/real-timers.ts'
import { isTypeScript } from './resolve.ts'
import { addSourceMap } from './source-maps.ts'
import { IMPORT, renameImportKeyword, transpile } from './transpile.ts'
import { wrapWasmFile } from './wasm-modules.ts'

/** The variables that differ between processes, in the order in which `bind` takes them. */
const SCOPE = ['globalThis', 'global', 'process', 'console', IMPORT]
const COMMONJS_PARAMETERS = 'exports, require, module, __filename, __dirname'

/**
 * A compiled file. Calling the result of `bind` with the CommonJS parameters runs a `script`. For
 * the other formats it returns a generator, which yields each specifier that the file imports.
 */
export interface CompiledFile {
  /** `transpiled` is TypeScript or ES module syntax that a compiler would turn into CommonJS. */
  readonly format: 'script' | 'transpiled' | 'esm'
  /** False if the file sets `module.exports` itself. */
  readonly isModule: boolean
  readonly bind: (...scope: readonly unknown[]) => (...parameters: readonly unknown[]) => unknown
}

const files = new Map<string, CompiledFile>()
const packageTypes = new Map<string, unknown>()
const texts = new Map<string, string>()

/** Returns the compiled file. @throws SyntaxError */
export function compileFile(path: string): CompiledFile {
  return files.getOrInsertComputed(path, () => compileSource(path, readSource(path)))
}

/** Returns a new copy of the value in a JSON file. */
export function readJson(path: string): unknown {
  const text = texts.getOrInsertComputed(path, () => readSource(path))
  return JSON.parse(text)
}

/** True if the file was compiled for a program. */
export function isProgramFile(path: string): boolean {
  return files.has(path)
}

/** Returns the file of a program that is innermost on the stack. It does not format the stack, which is slow. */
export function findCallingFile(): string | undefined {
  const format: unknown = Reflect.get(Error, 'prepareStackTrace')
  Error.prepareStackTrace = (_, frames) =>
    frames.map((frame) => frame.getFileName() ?? '').find(isProgramFile)
  try {
    return new Error('caller').stack
  } finally {
    Reflect.set(Error, 'prepareStackTrace', format)
  }
}

/** A file of a program, as the user wrote it. */
export interface OwnSource {
  readonly path: string
  readonly source: string
}

/** Reads the files that were compiled for a program, except those of packages. */
export function readOwnSources(): readonly OwnSource[] {
  return runOutsideSimulation(() =>
    [...files.keys()]
      .filter(
        (path) => !path.includes('/node_modules/') && !path.endsWith('.wasm') && existsSync(path),
      )
      .map((path) => ({ path, source: readFileSync(path, 'utf8') })),
  )
}

function readSource(path: string): string {
  if (path.endsWith('.wasm')) return wrapWasmFile(path)
  return readFileSync(path, 'utf8')
    .replace(/^\uFEFF/, '')
    .replace(/^#!/, '//')
}

function compileSource(path: string, source: string): CompiledFile {
  // Compiling a large project takes a while, and is not a stall.
  Atomics.add(progress, 0, 1)
  const isEsm =
    /\.(?:m[jt]s|wasm)$/.test(path) ||
    (!/\.c[jt]s$/.test(path) && findPackageType(dirname(path)) === 'module')
  if (!isEsm && !isTypeScript(path)) {
    try {
      const bind = wrap(
        path,
        `function (${COMMONJS_PARAMETERS}) {`,
        renameImportKeyword(source),
        '}',
      )
      return { format: 'script', isModule: false, bind }
    } catch {
      // It has ES module syntax, or else the transpiler reports the error.
    }
  }
  const { code, map, isModule } = transpile(path, source, isEsm)
  if (map !== undefined) addSourceMap(path, map)
  const generator = hasTopLevelAwait(code) ? 'async function*' : 'function*'
  const start = `(${isEsm ? 'exports' : COMMONJS_PARAMETERS}) => (${generator} () {`
  const bind = wrap(path, start, code, isEsm ? '})()' : '}).call(exports)')
  return { format: isEsm ? 'esm' : 'transpiled', isModule, bind }
}

function wrap(path: string, start: string, code: string, end: string): CompiledFile['bind'] {
  const options = { filename: path, lineOffset: -1 }
  // The text returns a function.
  return compileFunction(`return ${start}\n${code}\n${end}`, SCOPE, options) as CompiledFile['bind']
}

/** A static block is the one place where `await` is neither an operator nor an identifier. */
function hasTopLevelAwait(code: string): boolean {
  if (!/\bawait\b/.test(code)) return false
  try {
    compileFunction(`class Probe { static {\n${code.replaceAll('(yield "', '("')}\n} }`)
    return false
  } catch (error) {
    return /await|reserved word/.test(String(error))
  }
}

function findPackageType(folder: string): unknown {
  if (!packageTypes.has(folder)) packageTypes.set(folder, readPackageType(folder))
  return packageTypes.get(folder)
}

function readPackageType(folder: string): unknown {
  try {
    return Reflect.get(Object(readJson(join(folder, 'package.json'))), 'type')
  } catch {
    const isLast = dirname(folder) === folder || basename(folder) === 'node_modules'
    return isLast ? undefined : findPackageType(dirname(folder))
  }
}
