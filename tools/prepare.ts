/**
 * The scripts `prepare` and `prepack`, which make the repository installable by its git URL (ADR 0071).
 *
 * Before it packs a git dependency, pnpm runs `prepack`, but npm runs only `prepare`. npm also runs that after `npm ci` in
 * a clone, which needs only the console's pages. The project that npm is installing tells the two cases apart.
 */
import { execSync } from 'node:child_process'
import { realpathSync, renameSync } from 'node:fs'
import { join, sep } from 'node:path'
import { buildConsole } from '../packages/console/build.ts'
import { tarballOf } from '../packages/create-holdfast/src/manifest.ts'
import { installPackages } from './install-packages.ts'

const ROOT = join(import.meta.dirname, '..')

/** Builds the runtime with the development tools inside it, where `holdfast add-dev` finds them. */
function buildWithDevTools(): void {
  installPackages(['build'])
  run('node tools/build.ts')
  run('npm pack --silent --no-dry-run --pack-destination dist -w packages/dev')
  renameSync(join(ROOT, 'dist', tarballOf('holdfast-dev')), join(ROOT, 'dist/dev-tools.tgz'))
}

/** It prints to stderr, so that `npm pack` still prints only the name of its tarball. */
function run(command: string): void {
  execSync(command, { cwd: ROOT, stdio: ['ignore', process.stderr, process.stderr] })
}

const { npm_lifecycle_event: script, npm_config_local_prefix: project = ROOT } = process.env
const isForThisCheckout = join(realpathSync(project), sep).startsWith(join(ROOT, sep))

if (script === 'prepare' && isForThisCheckout) buildConsole()
else buildWithDevTools()
