/**
 * Part of `npm run release -- check`: checks the license of everything that users receive from us, which
 * is the production dependencies of each package and the code and fonts in the console's bundle.
 */
import { globSync, readFileSync } from 'node:fs'
import { findPackageJSON } from 'node:module'
import { resolve } from 'node:path'
import { listBundledPackages } from '../packages/console/build.ts'

/** Permissive licenses, which put no conditions on a user's own code. */
const CODE_LICENSES = [
  '0BSD',
  'Apache-2.0',
  'BlueOak-1.0.0',
  'BSD-2-Clause',
  'BSD-3-Clause',
  'ISC',
  'MIT',
  'PostgreSQL',
]
const BUNDLE_LICENSES = [...CODE_LICENSES, 'OFL-1.1']

interface Manifest {
  readonly name: string
  readonly version: string
  readonly license?: unknown
  readonly dependencies?: object
  readonly optionalDependencies?: object
  readonly peerDependencies?: object
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>
}

const readManifest = (file: string): Manifest => JSON.parse(readFileSync(file, 'utf8'))

/** Returns the given `package.json` files and those of everything that npm installs with them. */
export function withDependencies(roots: readonly string[]): readonly string[] {
  const files = new Set(roots.map((file) => resolve(file)))
  // A set's iterator also visits the elements that are added along the way.
  for (const file of files) {
    const manifest = readManifest(file)
    const peers = Object.keys(manifest.peerDependencies ?? {}).filter(
      (name) => manifest.peerDependenciesMeta?.[name]?.optional !== true,
    )
    const optional = Object.keys(manifest.optionalDependencies ?? {})
    for (const name of [...Object.keys(manifest.dependencies ?? {}), ...peers, ...optional]) {
      try {
        files.add(locate(name, file))
      } catch (error) {
        if (!optional.includes(name)) throw error
      }
    }
  }
  return [...files]
}

function locate(name: string, dependent: string): string {
  const file = findPackageJSON(name, dependent)
  if (file === undefined) throw new Error(`${name}, which ${dependent} needs, is not installed.`)
  return file
}

/** Describes each package whose license is missing or not allowed. */
export function findViolations(files: readonly string[], allowed = CODE_LICENSES): string[] {
  return files
    .map(readManifest)
    .filter(({ license }) => typeof license !== 'string' || !isAllowed(license, allowed))
    .map(({ name, version, license }) => `${name}@${version}: ${JSON.stringify(license)}`)
}

/** An SPDX expression with nested parentheses is never allowed, so that a person reads it. */
function isAllowed(expression: string, allowed: readonly string[]): boolean {
  return (
    expression
      .replace(/^\(([^()]*)\)$/, '$1')
      .split(' OR ')
      .some((choice) => choice.split(' AND ').every((license) => allowed.includes(license))) &&
    !/.\(|\)./.test(expression)
  )
}

if (import.meta.main) {
  const installed = withDependencies(globSync(['package.json', 'packages/*/package.json']))
  const consoleManifest = resolve('packages/console/package.json')
  const bundled = listBundledPackages().map((name) => locate(name, consoleManifest))
  const violations = [...findViolations(installed), ...findViolations(bundled, BUNDLE_LICENSES)]
  console.log(`Checked ${installed.length} installed and ${bundled.length} bundled packages.`)
  if (violations.length > 0) {
    console.error(`These licenses are not allowed. Replace the packages:\n${violations.join('\n')}`)
    process.exitCode = 1
  }
}
