/**
 * Makes the previous release a subject. It runs the same benchmark code as the current version, but its processes load
 * the release's sources, which come from the repository's history. The packed release would not be a fair reference,
 * because it is bundled and the current version is not.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { FIXED_HEAP_FLAGS } from './child.ts'
import { PREVIOUS_PACKAGES_DIR, ROOT } from './paths.ts'

/** The name of the subject. */
export const PREVIOUS = 'holdfast 0.4'

/** The commit from which `test/package/upgrade` also builds the release. A shallow clone lacks it. */
const COMMIT = 'e2774b96c28f12cea9195bdc062856bbe863fb4b'

const HOOK = new URL('./previous-release-hook.ts', import.meta.url)

/** Returns the flags for a subject's processes. They select the previous release if its name ends with `PREVIOUS`. */
export function releaseFlags(
  subject: string,
  flags: readonly string[] = FIXED_HEAP_FLAGS,
): readonly string[] {
  if (!subject.endsWith(PREVIOUS)) return flags
  extractRelease()
  return [...flags, '--import', HOOK.href]
}

function extractRelease(): void {
  const modules = join(PREVIOUS_PACKAGES_DIR, 'node_modules')
  if (existsSync(modules)) return
  mkdirSync(PREVIOUS_PACKAGES_DIR, { recursive: true })
  const archive = execFileSync('git', ['archive', `${COMMIT}:packages`, 'holdfast', 'dev'], {
    cwd: ROOT,
    maxBuffer: 1e8,
  })
  execFileSync('tar', ['-x'], { cwd: PREVIOUS_PACKAGES_DIR, input: archive })
  // Both versions use the same dependencies, except for one whose interface has changed.
  const prefix = join(PREVIOUS_PACKAGES_DIR, 'dev', 'src')
  execFileSync('npm', [
    'install',
    '--no-save',
    '--ignore-scripts',
    '--prefix',
    prefix,
    'es-module-lexer@2.3.2',
  ])
  symlinkSync(join(ROOT, 'node_modules'), modules)
}
