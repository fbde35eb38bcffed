/**
 * Checks that each tarball has what users need and nothing else.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { tarballOf, VENDORED } from '../../packages/create-holdfast/src/manifest.ts'
import { ROOT } from './project.ts'

const [RUNTIME, DEV] = VENDORED
const REQUIRED = ['LICENSE', 'README.md', 'package.json']
const CODE = /^dist\/(.+\.(m?js|d\.m?ts)|package\.json|third-party-licenses\.txt)$/
const NEVER = /\.test\.(js|d\.ts)$|(^|\/)(\.|node_modules\/)/

const PACKAGES: Readonly<Record<string, { allowed: readonly RegExp[]; bytesMax: number }>> = {
  [RUNTIME]: { allowed: [CODE, /^bin\/holdfast\.js$/, /^dist\/guide\.md$/], bytesMax: 5_400_000 },
  [DEV]: {
    allowed: [CODE, /^docs\/.+\.(md|svg|webp|json)$/, /^examples\//, /^[A-Z]+\.md$/],
    bytesMax: 5_000_000,
  },
  'create-holdfast': {
    allowed: [CODE, /^bin\/create-holdfast\.js$/, /^templates\//],
    bytesMax: 100_000,
  },
}

/** Checks the files and the unpacked size of each package. */
export function checkContents(): void {
  for (const [name, { allowed, bytesMax }] of Object.entries(PACKAGES)) {
    const tarball = join(ROOT, tarballOf(name))
    const files = execFileSync('tar', ['-tzf', tarball], { encoding: 'utf8' })
      .trim()
      .split('\n')
      .map((path) => path.replace(/^package\//, ''))
    const bytes = execFileSync('tar', ['-xzOf', tarball], { maxBuffer: 100_000_000 }).length
    console.log(`${name}: ${files.length} files, ${bytes} bytes unpacked`)

    const isNeeded = (file: string): boolean =>
      REQUIRED.includes(file) || (allowed.some((each) => each.test(file)) && !NEVER.test(file))
    const missing = REQUIRED.filter((file) => !files.includes(file))
    const unexpected = files.filter((file) => !isNeeded(file))
    assert.deepEqual({ name, missing, unexpected }, { name, missing: [], unexpected: [] })
    assert.ok(bytes < bytesMax, `The limit for ${name} is ${bytesMax} bytes.`)
  }
}
