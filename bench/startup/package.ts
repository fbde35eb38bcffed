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
import { ROOT } from '../method/paths.ts'

/** Builds, packs and unpacks the package. Returns the path of the compiled `hello.ts`. */
export function installRuntimePackage(resources: AsyncDisposableStack): string {
  const project = mkdtempSync(join(tmpdir(), 'holdfast-bench-'))
  resources.defer(() => rmSync(project, { recursive: true, force: true }))
  const packageDir = join(project, 'node_modules', 'holdfast')
  mkdirSync(packageDir, { recursive: true })

  execute(ROOT, process.execPath, 'tools/build.ts')
  const output = execute(ROOT, 'npm', 'pack', '--silent', '--pack-destination', project)
  const tarball = join(project, output.trim().split('\n').at(-1) ?? '')
  execute(packageDir, 'tar', '-xzf', tarball, '--strip-components=1')
  const { dependencies } = JSON.parse(readFileSync(join(packageDir, 'package.json'), 'utf8'))
  for (const name of Object.keys(dependencies)) {
    const link = join(project, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(join(ROOT, 'node_modules', name), link)
  }

  const main = join(project, 'hello.mjs')
  const source = readFileSync(new URL('hello.ts', import.meta.url), 'utf8')
  writeFileSync(main, stripTypeScriptTypes(source))
  return main
}

function execute(cwd: string, command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { cwd, encoding: 'utf8' })
}
