/**
 * `npm run build`: prepares the packages for `npm pack`.
 *
 * The JavaScript is emitted without comments, which keeps the packages small. The declaration files keep
 * theirs, so editors still show the documentation.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { buildConsole } from '../packages/console/build.ts'

// The runtime comes first, because the development tools compile against its declarations.
for (const folder of ['packages/holdfast', 'packages/dev']) {
  rmSync(`${folder}/dist`, { recursive: true, force: true })
  const tsc = ['node_modules/typescript/bin/tsc', '-p', `${folder}/tsconfig.build.json`]
  for (const flags of [['--removeComments'], ['--emitDeclarationOnly']])
    execFileSync(process.execPath, [...tsc, ...flags], { stdio: 'inherit' })
  cpSync('LICENSE', `${folder}/LICENSE`)
}
buildConsole()
cpSync('LICENSE', 'packages/console/LICENSE')
rmSync('packages/dev/docs', { recursive: true, force: true })
cpSync('docs', 'packages/dev/docs', { recursive: true })
