/**
 * Prepares the packages for `npm pack`.
 *
 * The JavaScript is emitted without comments, which keeps the packages small. The public declarations keep
 * theirs, so editors still show the documentation. The runtime is bundled but not minified, because Node
 * loads a few files much faster than several hundred (ADR 0075).
 */
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { cpSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, posix } from 'node:path'
import { buildConsole } from '../packages/console/build.ts'
import { emitModules, type PackageModules } from './emit-modules.ts'
import { collectPackagedDocs, createRuntimeGuide } from './packaged-docs.ts'

/** The entry points load these modules before any other. */
const PRELUDE = ['core/base/modules/node-version-check', 'core/base/modules/bundled-require']

const RELATIVE_IMPORT = /(?:from |import\(|import |declare module )['"](\.[^'"]+)\.[jt]s['"]/g
const COMMENTS = /^ *\/\*\*(?:(?!\*\/).)*\*\/\n/gms

/** A comment that is followed by a declaration belongs to that. */
const FILE_COMMENT = /^\/\*\*(?:(?!\*\/).)*\*\/\n(?=import |\/\*\*)/s

/** It is the same on every machine that builds a commit (`core/base/modules/build-check.ts`). */
const SOURCES_HASH = JSON.stringify(hashSources())

const RUNTIME: PackageModules = {
  folder: '.',
  privateEntryPoints: [
    'cli/main',
    'extensions/kafka/client/history',
    'extensions/kafka/client/topic-admin',
    ...PRELUDE,
    'core/db/pglite/worker',
  ],
  dualEntryPoints: [
    'serve/frameworks/nestjs',
    'services/sql-clients/drizzle',
    'services/sql-clients/kysely',
  ],
  // The webpack inside Next.js cannot parse `using`.
  target: 'es2025',
  define: {
    SOURCES_HASH,
    // An application may bundle the runtime into an ES module, which has no `__filename`. Its main file is the best guess.
    'import.meta.filename': `(typeof __filename === 'string' ? __filename : process.argv[1] ?? process.execPath)`,
  },
  output: {
    chunkFileNames: 'chunks/[name].js',
    // The functions keep their own names, which stack traces show.
    minifyInternalExports: true,
    // `holdfast/clocks` also runs in browsers.
    intro: ({ name, isEntry }) =>
      (isEntry && !['clocks', ...PRELUDE].includes(name) ? PRELUDE : [])
        .map((each) => `require("./${posix.relative(posix.dirname(name), each)}.js");`)
        .join('\n'),
  },
}

const DEVELOPMENT_TOOLS: PackageModules = {
  folder: 'packages/dev',
  privateEntryPoints: [
    'cli/sim/worker',
    'sim/database/lockstep/server-thread',
    'sim/node/patch/watchdog-thread',
  ],
  define: {
    'import.meta.main': '(require.main === module)',
    'import.meta.resolve': `((name) => require('node:url').pathToFileURL(require.resolve(name)).href)`,
  },
  // Several modules find others by their own location.
  output: {
    preserveModules: true,
    preserveModulesRoot: 'src',
    // The runtime refuses an older Node.js, which could not even parse some of these modules.
    intro: ({ isEntry }) =>
      isEntry ? `require("holdfast/internal").assertSameBuild(${SOURCES_HASH});` : '',
    entryFileNames: ({ name }) => `${name.replaceAll('node_modules', 'third-party')}.js`,
  },
}

// The runtime contains the console's pages.
buildConsole()
// The runtime comes first, because the development tools compile against its declarations.
for (const modules of [RUNTIME, DEVELOPMENT_TOOLS]) {
  const { folder } = modules
  rmSync(`${folder}/dist`, { recursive: true, force: true })
  compile(folder, '--emitDeclarationOnly')
  trimDeclarations(folder)
  await emitModules(modules)
}
rmSync('packages/create-holdfast/dist', { recursive: true, force: true })
compile('packages/create-holdfast')
for (const name of ['dev', 'create-holdfast']) cpSync('LICENSE', `packages/${name}/LICENSE`)
writeDocs('packages/dev')
writeFileSync('dist/guide.md', createRuntimeGuide())

function hashSources(): string {
  const files = globSync('src/**/*.{ts,sql}', { exclude: ['**/*.test.ts', '**/schema.sql'] })
  const texts = files.map((file) => readFileSync(file, 'utf8').replaceAll('\r\n', '\n'))
  return hash('sha256', texts.toSorted().join('')).slice(0, 16)
}

/** Replaces the documentation in a package's folder. */
function writeDocs(folder: string): void {
  for (const path of globSync(`${folder}/{*.md,docs,examples}`)) rmSync(path, { recursive: true })
  for (const [path, content] of collectPackagedDocs()) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content)
  }
}

function compile(folder: string, ...flags: readonly string[]): void {
  const tsc = ['node_modules/typescript/bin/tsc', '-p', `${folder}/tsconfig.build.json`]
  execFileSync(process.execPath, [...tsc, ...flags], { stdio: 'inherit' })
}

/**
 * Removes what no editor shows to a user: the declaration files that no entry point imports, the comments of those that
 * only `internal` imports, and the comment at the top of each file.
 */
function trimDeclarations(folder: string): void {
  const entries = findDeclarations(join(folder, 'package.json'), /"(\.\/dist\/[^"]+)\.js"/g)
  const reachable = findReachable(entries)
  const documented = findReachable(entries.filter((file) => basename(file) !== 'internal.d.ts'))
  for (const file of globSync(`${folder}/dist/**/*.d.ts`)) {
    const unread = documented.has(file) ? FILE_COMMENT : COMMENTS
    if (reachable.has(file))
      writeFileSync(file, withTabs(readFileSync(file, 'utf8').replace(unread, '')))
    else rmSync(file)
  }
}

/** Indents like the bundler. TypeScript uses four spaces. */
function withTabs(text: string): string {
  return text.replaceAll(/^(?: {4})+/gm, (spaces) => '\t'.repeat(spaces.length / 4))
}

/** Returns the given declaration files, and all that they import. */
function findReachable(entries: readonly string[]): ReadonlySet<string> {
  const reachable = new Set(entries)
  // A set's iterator also visits the elements that are added along the way.
  for (const file of reachable)
    for (const each of findDeclarations(file, RELATIVE_IMPORT)) reachable.add(each)
  return reachable
}

/** Returns the declaration file of each relative module path that `pattern` captures in a file. */
function findDeclarations(file: string, pattern: RegExp): readonly string[] {
  const matches = readFileSync(file, 'utf8').matchAll(pattern)
  return Array.from(matches, ([, module]) => join(dirname(file), `${module}.d.ts`))
}
