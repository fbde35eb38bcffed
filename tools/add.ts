/**
 * `npm run add -- FOLDER`: adds packages that are built from this checkout to an existing project, or upgrades them.
 * With `--packages FOLDER`, it uses the tarballs in that folder instead of building.
 */
import { execSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { tarballOf, VENDORED, VERSIONS } from '../packages/create-holdfast/src/manifest.ts'
import { addDependencies, type NewDependency } from '../src/cli/install/vendor.ts'

const ROOT = join(import.meta.dirname, '..')
const [RUNTIME, DEV] = VENDORED
const PGLITE = '@electric-sql/pglite'

/** Lists what a project gets. `packages` is the folder of the tarballs. */
export function dependenciesFrom(packages: string): readonly NewDependency[] {
  return [
    { name: RUNTIME, list: 'dependencies', tarball: join(packages, tarballOf(RUNTIME)) },
    { name: DEV, list: 'devDependencies', tarball: join(packages, tarballOf(DEV)) },
    { name: 'zod', list: 'dependencies', range: `^${VERSIONS.zod}` },
    { name: PGLITE, list: 'devDependencies', range: `^${VERSIONS[PGLITE]}` },
  ]
}

function main(): void {
  const options = { packages: { type: 'string' } } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  // npm runs scripts in the root, but the user's path is relative to where they typed it.
  process.chdir(process.env['INIT_CWD'] ?? '.')
  const folder = resolve(positionals[0] ?? '.')
  if (positionals.length !== 1 || folder === ROOT)
    throw new Error('Name the folder of your project, as in `npm run add -- ../my-app`.')
  if (!existsSync(join(folder, 'package.json')))
    throw new Error(`${folder} has no package.json. For a new project, use \`npm run create\`.`)
  if (values.packages === undefined) {
    console.log('Building the Holdfast packages...')
    execSync('npm run --silent pack', { cwd: ROOT, stdio: 'inherit' })
  }
  addDependencies(folder, dependenciesFrom(values.packages ?? ROOT))
  console.log(`\nAdded Holdfast to ${folder}. Commit its vendor folder.`)
  console.log(`Next: ${join(ROOT, 'docs/library/README.md')}`)
}

try {
  if (import.meta.main) main()
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
