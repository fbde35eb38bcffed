/**
 * Adds tarballs to a project. They are copied to its `vendor` folder, so that its lock file works on every machine.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { HoldfastError } from '../../core/base/errors/error.ts'

/** A package from a tarball, or else one from the registry, which is added only if the project lacks it. */
export type NewDependency = {
  readonly name: string
  readonly list: 'dependencies' | 'devDependencies'
} & ({ readonly tarball: string } | { readonly range: string })

type Dependencies = Record<string, string>

interface Manifest {
  readonly packageManager?: string
  dependencies?: Dependencies
  devDependencies?: Dependencies
}

const LOCK_FILES = {
  pnpm: ['pnpm-lock.yaml'],
  yarn: ['yarn.lock'],
  bun: ['bun.lock', 'bun.lockb'],
  npm: ['package-lock.json'],
}

const COPIED_TARBALL = /(?<=^file:(?:\.\/)?)vendor\/[\w.-]+\.tgz$/

/** Lists the packages in a project, and installs them with its package manager. @throws HF_USAGE */
export function addDependencies(folder: string, added: readonly NewDependency[]): void {
  const replaced = listDependencies(folder, added)
  ignoreToolFiles(folder)
  const command = `${detectManager(folder)} install`
  // With NODE_ENV=production, the development dependencies would be left out.
  const env = { ...process.env, NODE_ENV: 'development', npm_config_include: 'dev' }
  if (spawnSync(command, { cwd: folder, env, shell: true, stdio: 'inherit' }).status !== 0)
    throw new HoldfastError('HF_USAGE', {
      detail: `the packages are in package.json, but \`${command}\` failed`,
      fix: `Fix the error above, and run that in ${folder}. docs/reference/installation.md has the settings for pnpm and Yarn.`,
    })
  for (const path of replaced) rmSync(join(folder, path), { force: true })
  assertNotIgnored(folder)
}

function assertNotIgnored(folder: string): void {
  const { dependencies, devDependencies } = readManifest(folder).manifest
  const sources = Object.values({ ...dependencies, ...devDependencies })
  const tarballs = sources.flatMap((source) => COPIED_TARBALL.exec(source) ?? [])
  if (spawnSync('git', ['check-ignore', ...tarballs], { cwd: folder }).status === 0)
    throw new HoldfastError('HF_USAGE', {
      detail:
        'the packages are installed, but git ignores their tarballs, so a clone could not install them',
      fix: 'Add the lines `!vendor/` and `!vendor/*.tgz` to .gitignore, and commit that folder.',
    })
}

/** Returns the package manager of a project, or of the workspace that contains it. */
export function detectManager(folder: string): string {
  const { packageManager = '' } = readManifest(folder).manifest
  const managers = Object.entries(LOCK_FILES)
  const found =
    managers.find(([name]) => packageManager.startsWith(`${name}@`)) ??
    managers.find(([, files]) => files.some((file) => existsSync(join(folder, file))))
  const isTop = dirname(folder) === folder || existsSync(join(folder, '.git'))
  return found?.[0] ?? (isTop ? 'npm' : detectManager(dirname(folder)))
}

/** Copies the tarballs, and lists the packages in `package.json`. Returns the tarballs that they replace. */
export function listDependencies(
  folder: string,
  added: readonly NewDependency[],
): readonly string[] {
  const { text, manifest } = readManifest(folder)
  const before = { ...manifest.dependencies, ...manifest.devDependencies }
  const replaced: string[] = []
  for (const each of added) {
    const { name, list } = each
    if ('range' in each) {
      if (!(name in before)) manifest[list] = withEntry(manifest[list], name, each.range)
      continue
    }
    const path = copyTarball(name, each.tarball, folder)
    delete manifest.dependencies?.[name]
    delete manifest.devDependencies?.[name]
    manifest[list] = withEntry(manifest[list], name, `file:${path}`)
    const [earlier = path] = COPIED_TARBALL.exec(before[name] ?? '') ?? []
    if (earlier !== path) replaced.push(earlier)
  }
  const indent = /^[ \t]+/m.exec(text)?.[0] ?? 2
  const lineEnd = text.includes('\r\n') ? '\r\n' : '\n'
  const json = `${JSON.stringify(manifest, null, indent)}\n`.replaceAll('\n', lineEnd)
  writeFileSync(join(folder, 'package.json'), json)
  return replaced
}

/** Adds the folder to which the tools write to `.gitignore`. A new file also gets `node_modules`. */
export function ignoreToolFiles(folder: string): void {
  const path = join(folder, '.gitignore')
  if (!existsSync(path)) writeFileSync(path, 'node_modules/\n')
  const ignored = readFileSync(path, 'utf8')
  if (!/^\/?\.holdfast\/?$/m.test(ignored))
    appendFileSync(path, `${/[^\n]$/.test(ignored) ? '\n' : ''}.holdfast/\n`)
}

/** The copy's name has a hash, because a package manager would not notice another build of the same version. */
function copyTarball(name: string, tarball: string, folder: string): string {
  const content = readFileSync(tarball)
  const hash = createHash('sha256').update(content).digest('hex').slice(0, 8)
  const path = `vendor/${name}-${hash}.tgz`
  mkdirSync(join(folder, 'vendor'), { recursive: true })
  writeFileSync(join(folder, path), content)
  return path
}

/** Package managers keep the names sorted too. */
function withEntry(list: Dependencies | undefined, name: string, source: string): Dependencies {
  const entries = Object.entries({ ...list, [name]: source })
  return Object.fromEntries(entries.toSorted(([one], [other]) => one.localeCompare(other, 'en')))
}

/** A folder without a manifest has an empty one. @throws HF_USAGE if it is not JSON. */
function readManifest(folder: string): { readonly text: string; readonly manifest: Manifest } {
  const path = join(folder, 'package.json')
  // Unlike `readFileSync`, the decoder drops a byte order mark.
  const text = existsSync(path) ? new TextDecoder().decode(readFileSync(path)) : '{}'
  try {
    return { text, manifest: JSON.parse(text) }
  } catch (error) {
    throw new HoldfastError('HF_USAGE', {
      detail: `${path} is not valid JSON: ${String(error)}`,
      fix: 'Correct the file, and repeat the command.',
    })
  }
}
