/**
 * `npm run add -- FOLDER`: adds packages that are built from this checkout to an existing project, or upgrades them.
 * With `--packages FOLDER`, it uses the tarballs in that folder instead of building.
 */
import { execSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { tarballOf, VENDORED, VERSIONS } from '../packages/create-holdfast/src/manifest.ts'

const ROOT = join(import.meta.dirname, '..')
const [RUNTIME, DEV] = VENDORED

const LOCK_FILES = {
  pnpm: ['pnpm-lock.yaml'],
  yarn: ['yarn.lock'],
  bun: ['bun.lock', 'bun.lockb'],
  npm: ['package-lock.json'],
}

/** Returns the package manager of a project, or of the workspace that contains it. */
export function detectManager(folder: string): string {
  const { packageManager = '' } = JSON.parse(readIfPresent(join(folder, 'package.json')) || '{}')
  const managers = Object.entries(LOCK_FILES)
  const found =
    managers.find(([name]) => packageManager.startsWith(`${name}@`)) ??
    managers.find(([, files]) => files.some((file) => existsSync(join(folder, file))))
  const isTop = dirname(folder) === folder || existsSync(join(folder, '.git'))
  return found?.[0] ?? (isTop ? 'npm' : detectManager(dirname(folder)))
}

/** Copies the tarballs to `vendor` and lists them in `package.json`. Returns the tarballs that they replace. */
export function vendorPackages(folder: string, packages: string): readonly string[] {
  const text = readFileSync(join(folder, 'package.json'), 'utf8')
  const manifest = JSON.parse(text)
  const dependencies: Record<string, string> = (manifest.dependencies ??= {})
  const devDependencies: Record<string, string> = (manifest.devDependencies ??= {})
  const before = { ...dependencies, ...devDependencies }
  for (const name of VENDORED) for (const list of [dependencies, devDependencies]) delete list[name]

  dependencies[RUNTIME] = copyTarball(tarballOf(RUNTIME), packages, folder)
  devDependencies[DEV] = copyTarball(tarballOf(DEV), packages, folder)
  if (!('zod' in before)) dependencies['zod'] = `^${VERSIONS.zod}`
  const pglite = '@electric-sql/pglite'
  if (!(pglite in before)) devDependencies[pglite] = `^${VERSIONS[pglite]}`
  const indent = /^[ \t]+/m.exec(text)?.[0] ?? 2
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, indent)}\n`)

  const ignored = readIfPresent(join(folder, '.gitignore'))
  if (!/^\/?\.holdfast\/?$/m.test(ignored))
    appendFileSync(join(folder, '.gitignore'), `${/[^\n]$/.test(ignored) ? '\n' : ''}.holdfast/\n`)

  return VENDORED.flatMap(
    (name) => /(?<=^file:(?:\.\/)?)vendor\/[\w.-]+\.tgz$/.exec(before[name] ?? '') ?? [],
  ).filter((path) => ![dependencies[RUNTIME], devDependencies[DEV]].includes(`file:${path}`))
}

/** The copy's name has a hash, because a package manager would not notice another build of the same version. */
function copyTarball(name: string, packages: string, folder: string): string {
  const content = readFileSync(join(packages, name))
  const hash = createHash('sha256').update(content).digest('hex').slice(0, 8)
  const path = `vendor/${name.replace(/\.tgz$/, `-${hash}.tgz`)}`
  mkdirSync(join(folder, 'vendor'), { recursive: true })
  writeFileSync(join(folder, path), content)
  return `file:${path}`
}

function readIfPresent(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : ''
}

function install(folder: string): void {
  const command = `${detectManager(folder)} install`
  if (spawnSync(command, { cwd: folder, shell: true, stdio: 'inherit' }).status !== 0)
    throw new Error(
      `Holdfast is in package.json, but \`${command}\` failed. Fix the error above, and run that in ${folder}. ` +
        'docs/reference/installation.md has the settings for pnpm and Yarn.',
    )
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
  const replaced = vendorPackages(folder, values.packages ?? ROOT)
  install(folder)
  for (const path of replaced) rmSync(join(folder, path), { force: true })
  console.log(`\nAdded Holdfast to ${folder}. Commit its vendor folder.`)
  console.log(`Next: ${join(ROOT, 'docs/library/README.md')}`)
}

try {
  if (import.meta.main) main()
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
