/**
 * Loads the packages' sources with the compiler API. The working directory must be the repository.
 *
 * TypeScript 7 has no stable API, so this uses TypeScript 6.
 */
import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import ts from 'typescript-6'

export { ts }

/** Entry points that only the packages themselves use. */
const INTERNAL_ENTRY_POINTS = new Set(['./internal', './cli'])

/** Returns the source file of each public or each internal import path. */
export function entryFiles(kind: 'public' | 'internal' = 'public'): ReadonlyMap<string, string> {
  const packages = globSync(['package.json', 'packages/*/package.json']).map((path) => {
    const manifest: { name: string; exports: Record<string, { 'holdfast-src'?: string }> } =
      JSON.parse(readFileSync(path, 'utf8'))
    return { ...manifest, folder: dirname(path) }
  })
  return new Map(
    packages
      .toSorted((left, right) => left.name.localeCompare(right.name))
      .flatMap(({ name, exports, folder }) =>
        Object.entries(exports).flatMap(([path, { 'holdfast-src': file }]) =>
          file === undefined || INTERNAL_ENTRY_POINTS.has(path) !== (kind === 'internal')
            ? []
            : [[name + path.slice(1), join(folder, file)] as const],
        ),
      ),
  )
}

/** Parses the files and their imports. Types are computed only when they are asked for. */
export function loadSources(files: readonly string[]): ts.Program {
  const { config } = ts.readConfigFile('tsconfig.json', (path) => readFileSync(path, 'utf8'))
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, '.')
  return ts.createProgram(files, options)
}

/** Returns false for a node of a third-party package or of the standard library. */
export function isOurs(node: ts.Node): boolean {
  return !node.getSourceFile().fileName.includes('node_modules')
}

/** Members whose names start with `~` exist only for type inference. */
export function isPublic(node: ts.Declaration): boolean {
  const isPrivate = ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private
  return !isPrivate && !/^(#|'~)/.test(ts.getNameOfDeclaration(node)?.getText() ?? '')
}
