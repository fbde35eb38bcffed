/**
 * Derives from a project's `package.json` and lock file how an image installs its dependencies.
 * A project that the image would install incorrectly is rejected.
 */
import { posix } from 'node:path'
import { HoldfastError } from 'holdfast/internal'
import { parseAllDocuments } from 'yaml'
import { RUNTIME_PACKAGE } from '../platform/index.ts'

/** Returns the text of a file of the project, or `undefined` if it does not exist. */
export type ReadFile = (path: string) => string | undefined

/** The shell commands that install a project, and the files that they read. */
export interface Installation {
  readonly files: readonly string[]
  /** Installs the package manager, if the base image does not have it. */
  readonly setup?: string
  readonly installProduction: string
  /** True if a package comes from a git repository, as Holdfast itself can. */
  readonly needsGit: boolean
  /** Only for a project with a `build` script. */
  readonly build?: { readonly install: string; readonly run: string }
}

type Strings = Readonly<Record<string, string>>

interface PnpmSettings {
  readonly patchedDependencies?: Strings
}

interface Manifest {
  readonly packageManager?: string
  readonly scripts?: Strings
  readonly devDependencies?: Strings
  readonly optionalDependencies?: Strings
  readonly pnpm?: PnpmSettings
}

interface NpmPackage {
  readonly resolved?: string
  readonly link?: boolean
  readonly dev?: boolean
  readonly optional?: boolean
  readonly os?: unknown
}

interface NpmLock {
  readonly packages?: Readonly<Record<string, NpmPackage>>
}

interface PnpmLock {
  readonly importers?: Readonly<Record<string, unknown>>
  readonly packages?: Readonly<Record<string, { readonly resolution?: Strings }>>
}

const LOCK_FILES = {
  npm: 'package-lock.json',
  pnpm: 'pnpm-lock.yaml',
  yarn: 'yarn.lock',
  bun: 'bun.lock',
}

const PNPM_SETTINGS = 'pnpm-workspace.yaml'

/** @throws HF_USAGE (effect none) if the image could not install the project. */
export function planInstallation(read: ReadFile): Installation {
  const manifest = parseFile<Manifest>(read, 'package.json')
  const { scripts = {}, devDependencies = {} } = manifest
  const manager = manifest.packageManager?.split('@')[0] ?? detectManager(read)
  if (manager !== 'npm' && manager !== 'pnpm')
    throw cannotInstall(`it uses ${manager}`, 'Use npm or pnpm, or write the Dockerfile yourself.')
  if (RUNTIME_PACKAGE in devDependencies)
    throw cannotInstall(
      `${RUNTIME_PACKAGE} is a development dependency`,
      'Move it to `dependencies`.',
    )
  const hook = ['install', 'postinstall'].find((name) => name in scripts)
  if (hook !== undefined) {
    throw cannotInstall(
      `its \`${hook}\` script would run without the sources and the development dependencies`,
      'Move its commands to the `build` script. If they change node_modules, write the Dockerfile yourself.',
    )
  }
  return (manager === 'npm' ? planNpm : planPnpm)(read, manifest, 'build' in scripts)
}

function detectManager(read: ReadFile): string {
  const found = Object.entries(LOCK_FILES).filter(([, file]) => read(file) !== undefined)
  if (found.length <= 1) return found[0]?.[0] ?? 'npm'
  throw cannotInstall(
    `it has several lock files: ${found.map(([, file]) => file).join(', ')}`,
    'Delete those that you do not use, or set `packageManager` in package.json.',
  )
}

function planNpm(read: ReadFile, manifest: Manifest, hasBuild: boolean): Installation {
  const packages = Object.values(parseFile<NpmLock>(read, LOCK_FILES.npm).packages ?? {})
  const tarballs = packages.flatMap(({ resolved = '', link, dev }) => {
    if (dev === true && !hasBuild) return []
    if (link === true) throw cannotCopy(resolved)
    return resolved.startsWith('file:') ? [toProjectPath(resolved)] : []
  })
  // `--omit=dev` alone keeps development dependencies that are also optional peers, as PGlite is for Drizzle.
  // But packages such as sharp have their native code in optional dependencies.
  const needsOptional = manifest.optionalDependencies !== undefined || packages.some(isNative)
  return {
    files: [LOCK_FILES.npm, ...tarballs],
    needsGit: packages.some(({ resolved = '' }) => /^git[+:]/.test(resolved)),
    installProduction: `npm ci --omit=dev${needsOptional ? '' : ' --omit=optional'}`,
    ...(hasBuild && { build: { install: 'npm ci', run: 'npm run build' } }),
  }
}

function planPnpm(read: ReadFile, manifest: Manifest, hasBuild: boolean): Installation {
  const { importers = {}, packages = {} } = parseFile<PnpmLock>(read, LOCK_FILES.pnpm)
  const resolutions = Object.values(packages).map(({ resolution = {} }) => resolution)
  const folder =
    Object.keys(importers).find((path) => path !== '.') ??
    /"link:([^"]*)/.exec(JSON.stringify(importers))?.[1] ??
    resolutions.find((each) => 'directory' in each)?.['directory']
  if (folder !== undefined) throw cannotCopy(folder)
  const pinned = /^pnpm@\d+\.\d+\.\d+[\w.-]*/.exec(manifest.packageManager ?? '')?.[0]
  if (pinned === undefined) {
    throw cannotInstall(
      'package.json does not name an exact version of pnpm',
      'Add "packageManager": "pnpm@VERSION" with the output of `pnpm --version`, and run `pnpm install`.',
    )
  }
  const settings = [PNPM_SETTINGS, '.pnpmfile.cjs', '.pnpmfile.mjs'].filter(
    (file) => read(file) !== undefined,
  )
  const { patchedDependencies = {} } = {
    ...manifest.pnpm,
    ...(settings.includes(PNPM_SETTINGS) && parseFile<PnpmSettings>(read, PNPM_SETTINGS)),
  }
  const local = [
    ...resolutions.flatMap(({ tarball = '' }) => (tarball.startsWith('file:') ? [tarball] : [])),
    ...Object.values(patchedDependencies),
  ]
  const install = 'pnpm install --frozen-lockfile'
  return {
    files: [LOCK_FILES.pnpm, ...settings, ...local.map(toProjectPath)],
    setup: `npm install --global ${pinned}`,
    needsGit: resolutions.some(({ type }) => type === 'git'),
    installProduction: `${install} --prod`,
    ...(hasBuild && { build: { install, run: 'pnpm run build' } }),
  }
}

function isNative({ optional, dev, os }: NpmPackage): boolean {
  return optional === true && dev !== true && os !== undefined
}

function toProjectPath(reference: string): string {
  const path = posix.normalize(reference.replace(/^file:/, ''))
  if (path.startsWith('../') || posix.isAbsolute(path)) throw cannotCopy(path)
  return path
}

/** The package manager has validated the file's shape. */
function parseFile<T>(read: ReadFile, path: string): Partial<T> {
  const text = read(path)
  if (text === undefined) {
    throw cannotInstall(
      `${path} is missing`,
      'Install the dependencies with npm or pnpm. For a package in a workspace, write the Dockerfile yourself.',
    )
  }
  try {
    if (path.endsWith('.json')) return JSON.parse(text)
    // In pnpm's lock file, a document that locks pnpm itself can precede that of the project.
    const document = parseAllDocuments(text).at(-1)
    if (document?.errors[0] !== undefined) throw document.errors[0]
    return document?.toJS() ?? {}
  } catch {
    throw cannotInstall(`${path} is invalid`, 'Correct it, and install the dependencies again.')
  }
}

function cannotCopy(path: string): HoldfastError {
  return cannotInstall(
    `${path} is a linked folder or is outside the project`,
    'Pack the dependency with `npm pack`, put the tarball in the project, and install that. For workspaces, write the Dockerfile yourself.',
  )
}

function cannotInstall(reason: string, fix: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `the image could not install the project: ${reason}`,
    fix,
  })
}
