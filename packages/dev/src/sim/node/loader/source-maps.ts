/**
 * Converts positions in the code that a program runs to positions in its sources.
 *
 * Two maps can apply to a file: that of the loader's transpiler, and then that of the build which wrote the file.
 */
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { unescape } from 'node:querystring'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { isInPackage } from './tsconfig.ts'

/** A place in a file. The line and the column count from 1. */
export interface Position {
  readonly path: string
  readonly line: number
  readonly column: number
}

interface BuildMap {
  readonly map: SourceMap
  /** The URL that the names of its sources are relative to. */
  readonly url: URL
}

/** A map is parsed when it is first needed. */
const transpilerMaps = new Map<string, string | SourceMap>()
const buildMaps = new Map<string, BuildMap | undefined>()

/** Stores the transpiler's map of a file. */
export function addSourceMap(path: string, json: string): void {
  transpilerMaps.set(path, json)
}

/** Returns the position in the source, which is another file if a build has written this one. */
export function findOriginalPosition(compiled: Position): Position {
  const position = undoTranspiler(compiled)
  const { path, line, column } = position
  if (!buildMaps.has(path))
    buildMaps.set(
      path,
      runOutsideSimulation(() => readBuildMap(path)),
    )
  const build = buildMaps.get(path)
  if (build === undefined) return position
  const entry = build.map.findOrigin(line, column)
  if (!('fileName' in entry) || !URL.canParse(entry.fileName, build.url.href)) return position
  // The URL need not name a file, as in `webpack://shop/./src/orders.ts`.
  const source = unescape(new URL(entry.fileName, build.url).pathname)
  return { path: source, line: entry.lineNumber, column: entry.columnNumber }
}

/** Converts the positions in a stack whose frames are file URLs. */
export function toOriginalStack(stack: string): string {
  return stack.replaceAll(/(file:\/\/\S+):(\d+):(\d+)$/gm, (_, url: string, line, column) => {
    const at = findOriginalPosition({
      path: fileURLToPath(url),
      line: Number(line),
      column: Number(column),
    })
    return `${pathToFileURL(at.path).href}:${at.line}:${at.column}`
  })
}

function undoTranspiler(position: Position): Position {
  const { path, line, column } = position
  const stored = transpilerMaps.get(path)
  const map = typeof stored === 'string' ? new SourceMap(JSON.parse(stored)) : stored
  if (map === undefined) return position
  transpilerMaps.set(path, map)
  const entry = map.findEntry(line - 1, column - 1)
  return 'originalLine' in entry
    ? { path, line: entry.originalLine + 1, column: entry.originalColumn + 1 }
    : { path, line: 1, column: 1 }
}

function readBuildMap(path: string): BuildMap | undefined {
  if (isInPackage(path)) return undefined
  try {
    const [, link] = /^\/\/# sourceMappingURL=(\S+)\s*$/m.exec(readFileSync(path, 'utf8')) ?? []
    if (link === undefined) return undefined
    const url = new URL(link, pathToFileURL(path))
    return { map: new SourceMap(JSON.parse(readFileSync(url, 'utf8'))), url }
  } catch {
    // Maps are often left out of a build's output. The position in the built file is then the best there is.
    return undefined
  }
}
