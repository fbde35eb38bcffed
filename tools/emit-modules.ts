/**
 * Writes the JavaScript of a package: one implementation in CommonJS, and ES modules that re-export it (ADR 0107).
 *
 * `require` and `import` therefore reach the same classes and the same state, whichever tool loads them.
 *
 * A library that exists only as an ES module cannot be a dependency, because Jest could not load it. The package lists it
 * in `devDependencies` instead, and it is copied into the output.
 */
import { globSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { transformSync } from 'esbuild'
import { type OutputOptions, type Plugin, rolldown } from 'rolldown'
import { findViolations } from './check-licenses.ts'
import { inlineSql } from './inline-sql.ts'

const TARGET = 'node26'

/** Matches an export with a minified name, which only other chunks read. */
const INTERNAL_EXPORT =
  /^(Object\.defineProperty\(exports, "[\w$]{1,2}", \{)\s+enumerable: true,\s+get: function\(\) \{\s+return (\S+);\s+\}\s+\}/gm

/** Writes each of these on one line instead of six. The runtime has about 2,000. */
const shortenInternalExports: Plugin = {
  name: 'shorten-internal-exports',
  generateBundle(_, files) {
    for (const file of Object.values(files))
      if (file.type === 'chunk' && file.fileName.startsWith('chunks/'))
        file.code = file.code.replaceAll(INTERNAL_EXPORT, '$1 get: () => $2 }')
  },
}

/** A module is named by its path below `src`, without the extension. */
export interface PackageModules {
  readonly folder: string
  /** The modules that are loaded by their path, and are not in the package's `exports`. */
  readonly privateEntryPoints: readonly string[]
  /**
   * The entry points that are compiled in both formats, because they must import their library in the format in which the
   * application does. They must not have any state.
   */
  readonly dualEntryPoints?: readonly string[]
  /**
   * CommonJS expressions for constants and for members of `import.meta`. Rolldown has defaults for its `url`, `filename`
   * and `dirname`.
   */
  readonly define: Readonly<Record<string, string>>
  /** The syntax of the output. @defaultValue all that Node.js has */
  readonly target?: string
  readonly output: OutputOptions
}

/** Writes `dist/NAME.js` for each entry point, and `.mjs` and `.d.mts` for the exported ones. `.d.ts` must exist. */
export async function emitModules(modules: PackageModules): Promise<void> {
  const { folder, privateEntryPoints, dualEntryPoints = [] } = modules
  const manifest = readFileSync(join(folder, 'package.json'), 'utf8')
  const exported = manifest.match(/(?<="\.\/src\/)[^"]+(?=\.ts")/g) ?? []
  const imported = dualEntryPoints.flatMap((name) => emitEsModule(folder, name))
  const exportNames = await emitCommonJs(modules, [...exported, ...privateEntryPoints, ...imported])
  for (const name of exported.filter((each) => !dualEntryPoints.includes(each))) {
    const path = join(folder, 'dist', name)
    const source = `'./${basename(name)}.js'`
    writeFileSync(`${path}.mjs`, `export { ${exportNames.get(name)?.join(', ')} } from ${source}\n`)
    writeFileSync(`${path}.d.mts`, `export * from ${source}\n`)
  }
  // The package's own manifest says `module`, which the sources need.
  writeFileSync(join(folder, 'dist/package.json'), '{ "type": "commonjs" }\n')
}

/** Returns the names that each entry point exports. */
async function emitCommonJs(
  { folder, define, target = TARGET, output }: PackageModules,
  entryPoints: readonly string[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const installed = Object.keys({
    ...manifest.dependencies,
    ...manifest.peerDependencies,
    ...manifest.peerDependenciesMeta,
  })
  await using build = await rolldown({
    cwd: resolve(folder),
    input: Object.fromEntries(entryPoints.map((name) => [name, `./src/${name}.ts`])),
    external: (id) => installed.some((name) => `${id}/`.startsWith(`${name}/`)),
    platform: 'node',
    plugins: [inlineSql, shortenInternalExports],
    preserveEntrySignatures: 'strict',
    experimental: { chunkOptimization: { avoidRedundantChunkLoads: false } },
    transform: { target, define },
    // A warning can mean that a member of `import.meta` has no replacement.
    onLog: (level, log, handle) => handle(level === 'warn' ? 'error' : level, log),
  })
  const written = await build.write({
    ...output,
    dir: resolve(folder, 'dist'),
    format: 'cjs',
    strict: true,
    // Jest has no `import()`.
    dynamicImportInCjs: false,
    comments: { jsdoc: false },
    keepNames: true,
  })
  const chunks = written.output.filter((each) => each.type === 'chunk')
  writeLicenses(
    folder,
    chunks.flatMap(({ moduleIds }) => moduleIds),
  )
  const entries = chunks.filter(({ isEntry }) => isEntry)
  return new Map(entries.map(({ name, exports }) => [name, exports]))
}

/** Checks and writes the licenses of the libraries from which files were copied. */
function writeLicenses(folder: string, files: readonly string[]): void {
  const roots = files.flatMap(
    (file) => /.*node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/.exec(file) ?? [],
  )
  const libraries = [...new Set(roots)].toSorted()
  const violations = findViolations(libraries.map((root) => join(root, 'package.json')))
  if (violations.length > 0)
    throw new Error(`These licenses are not allowed: ${violations.join(', ')}`)
  const notices = libraries.map((root) => {
    const { name, version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    const [license = 'LICENSE'] = globSync('LICENSE*', { cwd: root })
    return `${name} ${version}\n\n${readFileSync(join(root, license), 'utf8')}`
  })
  writeFileSync(join(folder, 'dist/third-party-licenses.txt'), notices.join('\n\n'))
}

/** Compiles one file to an ES module. Returns the modules of the package that it imports, which remain CommonJS. */
function emitEsModule(folder: string, name: string): readonly string[] {
  const source = readFileSync(join(folder, 'src', `${name}.ts`), 'utf8')
  const { code } = transformSync(source, { loader: 'ts', target: TARGET, charset: 'utf8' })
  const ownImport = /(?<=from ")(\.[^"]+)\.ts(?=")/g
  const path = join(folder, 'dist', name)
  writeFileSync(`${path}.mjs`, code.replaceAll(ownImport, '$1.js'))
  writeFileSync(`${path}.d.mts`, readFileSync(`${path}.d.ts`))
  return Array.from(code.matchAll(ownImport), ([, module = '']) => join(dirname(name), module))
}
