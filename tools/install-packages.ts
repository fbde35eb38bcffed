/**
 * Installs the packages that `npm ci` leaves out, when a command first needs them.
 *
 * Each group in `tools/packages` is an npm package with its own lock file. Its direct dependencies are then linked into
 * the root's `node_modules`, so that the adapters, the examples and the tests all import the same copy.
 */
import { execSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'

/** The name of a folder in `tools/packages`. */
export type PackageGroup = 'build' | 'libraries' | 'lint' | 'site' | 'release'

const ROOT_MODULES = join(import.meta.dirname, '../node_modules')

/** A download can hang despite npm's own timeouts. The largest group usually takes a minute. */
const INSTALL_TIMEOUT_MS = 6 * 60_000
const INSTALL_ATTEMPTS_MAX = 3

/** Installs each group, unless it is already installed from its current lock file. Throws if npm fails. */
export function installPackages(groups: readonly PackageGroup[]): void {
  for (const group of groups) {
    const folder = join(import.meta.dirname, 'packages', group)
    const lock = readFileSync(join(folder, 'package-lock.json'), 'utf8')
    // `npm ci` in the root removes this file together with the links.
    const marker = join(ROOT_MODULES, `.${group}-lock.json`)
    if (existsSync(marker) && readFileSync(marker, 'utf8') === lock) continue
    console.error(`Installing the packages in tools/packages/${group}`)
    installWithRetries(folder)
    linkIntoRoot(folder)
    writeFileSync(marker, lock)
  }
}

function installWithRetries(folder: string): void {
  for (let attempt = 1; ; attempt += 1) {
    try {
      // The compilers are optional dependencies, which a project that installs Holdfast from git may omit.
      execSync('npm ci --include=optional', {
        cwd: folder,
        stdio: ['ignore', process.stderr, process.stderr],
        timeout: attempt * INSTALL_TIMEOUT_MS,
      })
      return
    } catch (error) {
      if (attempt === INSTALL_ATTEMPTS_MAX) throw error
    }
  }
}

function linkIntoRoot(folder: string): void {
  const modules = join(folder, 'node_modules')
  for (const name of Object.keys(readManifest(folder).dependencies ?? {})) {
    // A `bin` that is a string is one program with the name of its package.
    const { bin = {} } = readManifest(join(modules, name))
    const programs = typeof bin === 'string' ? [basename(name)] : Object.keys(bin)
    for (const path of [name, ...programs.map((program) => join('.bin', program))])
      replaceWithLink(join(ROOT_MODULES, path), join(modules, path))
  }
}

function readManifest(folder: string): { dependencies?: object; bin?: string | object } {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
}

function replaceWithLink(link: string, target: string): void {
  rmSync(link, { recursive: true, force: true })
  mkdirSync(dirname(link), { recursive: true })
  // Windows creates a junction without privileges. Other systems ignore the type.
  symlinkSync(relative(dirname(link), target), link, 'junction')
}
