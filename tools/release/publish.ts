/**
 * Publishes the packages under a scope. It works on copies of the tarballs, so the repository does not change.
 *
 * Invariants:
 *   checks-come-first: Nothing is published until all three packages have been rewritten and compared with the registry.
 *   one-build-per-version: A package that the registry has is skipped if it is identical, and is otherwise an error.
 *     A second run therefore completes a partial publication, but never with another build.
 */
import { isUtf8 } from 'node:buffer'
import { execFileSync, spawnSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve } from 'node:path'
import { tarballOf, VENDORED } from '../../packages/create-holdfast/src/manifest.ts'
import { applyScope, findVendoringAdvice } from './scope.ts'

/** The scaffolder comes last, because its projects depend on the other two. */
const PACKAGES = [...VENDORED, 'create-holdfast']

/** The options of `npm run release -- publish`. */
export interface PublishOptions {
  /** The folder with the tarballs from `npm run pack`. */
  readonly packages: string
  /** Without it, npm uses its own configuration. */
  readonly registry: string | undefined
  readonly isDryRun: boolean
}

interface ScopedPackage {
  /** The name and the version, as in `@acme/holdfast@1.2.3`. */
  readonly id: string
  readonly integrity: string
  readonly tarball: string
}

/** Writes each scoped package to `release/NAME`, and publishes those that the registry lacks. Throws if npm fails. */
export function publish(scope: string, { packages, registry, isDryRun }: PublishOptions): void {
  // npm prefers the registry that is configured for a scope to the general one.
  const flags =
    registry === undefined ? [] : [`--registry=${registry}`, `--${scope}:registry=${registry}`]
  const scoped = PACKAGES.map((name) =>
    repack(scope, join(packages, tarballOf(name)), resolve('release', name)),
  )
  const missing = scoped.filter((each) => !isPublished(each, flags))
  for (const each of scoped) {
    if (!missing.includes(each)) console.log(`${each.id} is already published.`)
    else if (isDryRun) console.log(`${each.id} would be published from ${each.tarball}.`)
    else
      execFileSync('npm', ['publish', each.tarball, '--access=public', ...flags], {
        stdio: 'inherit',
      })
  }
}

/** Writes the scoped form of a tarball to an emptied folder. */
function repack(scope: string, tarball: string, destination: string): ScopedPackage {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'holdfast-release-'))
  execFileSync('tar', ['-xzf', tarball, '-C', scratch.path])
  const folder = join(scratch.path, 'package')
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true }))
    if (entry.isFile()) rewrite(scope, folder, relative(folder, join(entry.parentPath, entry.name)))

  rmSync(destination, { recursive: true, force: true })
  mkdirSync(destination, { recursive: true })
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', destination]
  const report = execFileSync('npm', args, { cwd: folder, encoding: 'utf8' })
  const [{ id, integrity, filename }] = JSON.parse(report)
  return { id, integrity, tarball: join(destination, filename) }
}

function rewrite(scope: string, folder: string, path: string): void {
  const content = readFileSync(join(folder, path))
  if (!isUtf8(content)) return
  const text = applyScope(scope, path, content.toString())
  const advice = findVendoringAdvice(path, text)
  if (advice !== undefined)
    throw new Error(`${path} says "${advice}". Mark that passage, as tools/release/scope.ts shows.`)
  writeFileSync(join(folder, path), text)
}

function isPublished({ id, integrity }: ScopedPackage, flags: readonly string[]): boolean {
  const args = ['view', id, 'dist.integrity', '--json', ...flags]
  const { stdout, stderr, status } = spawnSync('npm', args, { encoding: 'utf8' })
  const answer = JSON.parse(stdout || 'null')
  if (answer?.error?.code === 'E404') return false
  if (status !== 0) throw new Error(`The registry did not say whether it has ${id}.\n${stderr}`)
  if (answer !== integrity)
    throw new Error(
      `The registry has another build of ${id}. Check out the commit that was published, or set a new version.`,
    )
  return true
}
