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

const LOCK_FILES = {
  pnpm: ['pnpm-lock.yaml'],
  yarn: ['yarn.lock'],
  bun: ['bun.lock', 'bun.lockb'],
  npm: ['package-lock.json'],
}

const COPIED_TARBALL = /(?<=^file:(?:\.\/)?)vendor\/[\w.-]+\.tgz$/

/** Lists the packages in a project, and installs them with its package manager. @throws HF_USAGE if that fails. */
export function addDependencies(folder: string, added: readonly NewDependency[]): void {
  const replaced = listDependencies(folder, added)
  ignoreToolFiles(folder)
  const command = `${detectManager(folder)} install`
  if (spawnSync(command, { cwd: folder, shell: true, stdio: 'inherit' }).status !== 0)
    throw new HoldfastError('HF_USAGE', {
      detail: `the packages are in package.json, but \`${command}\` failed`,
      fix: `Fix the error above, and run that in ${folder}. docs/reference/installation.md has the settings for pnpm and Yarn.`,
    })
  for (const path of replaced) rmSync(join(folder, path), { force: true })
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

/** Copies the tarballs, and lists the packages in `package.json`. Returns the tarballs that they replace. */
export function listDependencies(
  folder: string,
  added: readonly NewDependency[],
): readonly string[] {
  const text = readFileSync(join(folder, 'package.json'), 'utf8')
  const manifest = JSON.parse(text)
  const before: Record<string, string> = { ...manifest.dependencies, ...manifest.devDependencies }
  const replaced: string[] = []
  for (const each of added) {
    const { name, list } = each
    manifest[list] ??= {}
    if ('range' in each) {
      if (!(name in before)) manifest[list][name] = each.range
      continue
    }
    const path = copyTarball(name, each.tarball, folder)
    delete manifest.dependencies?.[name]
    delete manifest.devDependencies?.[name]
    manifest[list][name] = `file:${path}`
    const [earlier = path] = COPIED_TARBALL.exec(before[name] ?? '') ?? []
    if (earlier !== path) replaced.push(earlier)
  }
  const indent = /^[ \t]+/m.exec(text)?.[0] ?? 2
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, indent)}\n`)
  return replaced
}

/** Adds the folder to which the tools write to `.gitignore`. */
export function ignoreToolFiles(folder: string): void {
  const ignored = readIfPresent(join(folder, '.gitignore'))
  if (!/^\/?\.holdfast\/?$/m.test(ignored))
    appendFileSync(join(folder, '.gitignore'), `${/[^\n]$/.test(ignored) ? '\n' : ''}.holdfast/\n`)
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

function readIfPresent(path: string): string {
  return existsSync(path) ? readFileSync(path, 'utf8') : ''
}
