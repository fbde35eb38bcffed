/**
 * Installs the runtime package, as it would be published, in a temporary project.
 *
 * Running the TypeScript sources instead would add type stripping to the startup time.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { ROOT, RUNTIME_PACKAGE_DIR } from '../method/paths.ts'
import { listDependencies, resolvePackage } from './footprint.ts'

/** Builds, packs and unpacks the package. Returns its directory and the path of the compiled `program`. */
export function installRuntimePackage(
  resources: AsyncDisposableStack,
  program = 'hello.ts',
): {
  readonly packageDir: string
  readonly main: string
} {
  const project = mkdtempSync(join(tmpdir(), 'holdfast-bench-'))
  resources.defer(() => rmSync(project, { recursive: true, force: true }))
  const packageDir = join(project, 'node_modules', 'holdfast')
  mkdirSync(packageDir, { recursive: true })

  execute(ROOT, process.execPath, 'tools/build.ts')
  const output = execute(
    RUNTIME_PACKAGE_DIR,
    'npm',
    'pack',
    '--silent',
    '--pack-destination',
    project,
  )
  const tarball = join(project, output.trim().split('\n').at(-1) ?? '')
  execute(packageDir, 'tar', '-xzf', tarball, '--strip-components=1')
  for (const name of listDependencies(packageDir)) {
    const link = join(project, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(resolvePackage(name, RUNTIME_PACKAGE_DIR), link)
  }

  const main = join(project, 'hello.mjs')
  const source = readFileSync(new URL(program, import.meta.url), 'utf8')
  writeFileSync(main, stripTypeScriptTypes(source))
  return { packageDir, main }
}

function execute(cwd: string, command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { cwd, encoding: 'utf8' })
}
