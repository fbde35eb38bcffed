/**
 * `npm run build`: prepares the packages for `npm pack`.
 *
 * The JavaScript is emitted without comments, which keeps the packages small. The declaration files keep
 * theirs, so editors still show the documentation. The runtime is bundled but not minified, because Node
 * loads a few files much faster than several hundred (ADR 0075).
 */
import { execFileSync } from 'node:child_process'
import { cpSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { buildSync } from 'esbuild'
import { buildConsole } from '../packages/console/build.ts'
import { collectPackagedDocs } from './packaged-docs.ts'

const RUNTIME = 'packages/holdfast'
/** The runtime's modules that are loaded by their path, and are not in its `exports`. */
const PRIVATE_ENTRY_POINTS = [
  'cli/main',
  'adapters/kafka/history',
  'adapters/kafka/topic-admin',
  'adapters/nats/inspect',
  'adapters/pglite/worker',
]

// The runtime comes first, because the development tools compile against its declarations.
for (const folder of [RUNTIME, 'packages/dev']) {
  rmSync(`${folder}/dist`, { recursive: true, force: true })
  const tsc = ['node_modules/typescript/bin/tsc', '-p', `${folder}/tsconfig.build.json`]
  const compile = (flag: string) =>
    execFileSync(process.execPath, [...tsc, flag], { stdio: 'inherit' })
  if (folder === RUNTIME) bundleRuntime()
  else compile('--removeComments')
  compile('--emitDeclarationOnly')
  removeUnreachableDeclarations(folder)
  cpSync('LICENSE', `${folder}/LICENSE`)
}
buildConsole()
cpSync('LICENSE', 'packages/console/LICENSE')
rmSync('packages/create-holdfast/dist', { recursive: true, force: true })
execFileSync(
  process.execPath,
  ['node_modules/typescript/bin/tsc', '-p', 'packages/create-holdfast/tsconfig.build.json'],
  { stdio: 'inherit' },
)
cpSync('LICENSE', 'packages/create-holdfast/LICENSE')
writeDocs('packages/dev')

/** Replaces the documentation in a package's folder. */
function writeDocs(folder: string): void {
  for (const path of globSync(`${folder}/{*.md,docs,examples}`)) rmSync(path, { recursive: true })
  for (const [path, content] of collectPackagedDocs()) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content)
  }
}

/** Writes each entry point to its usual place in `dist`, and the code that they share to `dist/chunks`. */
function bundleRuntime(): void {
  const manifest = readFileSync(`${RUNTIME}/package.json`, 'utf8')
  const exported = Array.from(manifest.matchAll(/"\.\/src\/([^"]+)\.ts"/g), ([, path]) => path)
  buildSync({
    absWorkingDir: resolve(RUNTIME),
    entryPoints: [...exported, ...PRIVATE_ENTRY_POINTS].map((path) => `src/${path}.ts`),
    outbase: 'src',
    outdir: 'dist',
    chunkNames: 'chunks/[name]-[hash]',
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node24',
    packages: 'external',
    charset: 'utf8',
  })
}

/** Removes the declaration files that no entry point imports, because no user can ever read them. */
function removeUnreachableDeclarations(folder: string): void {
  const reachable = new Set(
    findDeclarations(join(folder, 'package.json'), /"(\.\/dist\/[^"]+)\.js"/g),
  )
  // A set's iterator also visits the elements that are added along the way.
  for (const file of reachable)
    for (const each of findDeclarations(
      file,
      /(?:from |import\(|import )['"](\.[^'"]+)\.[jt]s['"]/g,
    ))
      reachable.add(each)
  for (const file of globSync(`${folder}/dist/**/*.d.ts`)) if (!reachable.has(file)) rmSync(file)
}

/** Returns the declaration file of each relative module path that `pattern` captures in a file. */
function findDeclarations(file: string, pattern: RegExp): readonly string[] {
  const matches = readFileSync(file, 'utf8').matchAll(pattern)
  return Array.from(matches, ([, module]) => join(dirname(file), `${module}.d.ts`))
}
