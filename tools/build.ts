/**
 * `npm run build`: prepares the packages for `npm pack`.
 *
 * The JavaScript is emitted without comments, which keeps the packages small. The declaration files keep
 * theirs, so editors still show the documentation.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, globSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { buildConsole } from '../packages/console/build.ts'

// The runtime comes first, because the development tools compile against its declarations.
for (const folder of ['packages/holdfast', 'packages/dev']) {
  rmSync(`${folder}/dist`, { recursive: true, force: true })
  const tsc = ['node_modules/typescript/bin/tsc', '-p', `${folder}/tsconfig.build.json`]
  for (const flags of [['--removeComments'], ['--emitDeclarationOnly']])
    execFileSync(process.execPath, [...tsc, ...flags], { stdio: 'inherit' })
  removeUnreachableDeclarations(folder)
  cpSync('LICENSE', `${folder}/LICENSE`)
}
buildConsole()
cpSync('LICENSE', 'packages/console/LICENSE')
rmSync('packages/dev/docs', { recursive: true, force: true })
cpSync('docs', 'packages/dev/docs', { recursive: true })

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
