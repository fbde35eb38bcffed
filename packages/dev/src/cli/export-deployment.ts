/**
 * Implements `holdfast export docker`, `compose` and `kubernetes`.
 *
 * Invariant: without `--force`, nothing is written if any existing file would change.
 */
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname, join, posix, relative, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HoldfastError, loadSystem, print, type System, writeOutputFile } from 'holdfast/internal'
import {
  type DeploySettings,
  generateCompose,
  generateDockerfile,
  generateKubernetes,
  parseSettings,
  SETTINGS_FILE,
} from '../deploy/index.ts'

interface Options {
  readonly force?: boolean
  readonly check?: boolean
  readonly image?: string
  readonly output?: string
}

interface OutputFile {
  readonly path: string
  readonly text: string
  readonly state: 'missing' | 'out of date' | 'up to date'
}

/** Writes the files of a target, or compares them. @throws HF_USAGE (effect none) */
export async function exportDeployment(
  target: 'docker' | 'compose' | 'kubernetes',
  folder: string,
  { force = false, check = false, image, output }: Options,
): Promise<void> {
  if (force && check)
    throw new HoldfastError('HF_USAGE', { detail: '--check cannot be combined with --force' })
  const system = await loadSystem(folder)
  const stored = readSettings(folder, system)
  const settings = image === undefined ? stored : parseSettings({ ...stored, image }, system)
  const root = findProjectRoot(resolve(folder))
  const inImage = relative(root, folder).replaceAll(sep, '/') || '.'
  const generate = target === 'compose' ? generateCompose : generateKubernetes
  const { files, notes } =
    target === 'docker'
      ? generateDockerfile((path) => readText(join(root, path)), settings.entry ?? 'main.ts', [
          ...listMigrations(system, root),
          ...(settings.include ?? []),
        ])
      : generate(system, settings, inImage)
  const directory = target === 'kubernetes' ? (output ?? join(root, 'kubernetes')) : root
  const outputs = Object.entries(files).map(([name, text]) => compare(join(directory, name), text))
  if (check) {
    for (const { path, state } of outputs) print(`${path} is ${state}`)
    if (outputs.every(({ state }) => state === 'up to date')) return
    print('To update the files, run the same command with --force instead of --check.')
    if (target !== 'docker' && image === undefined)
      print(
        'If they were written with --image, pass it to both commands, or set `image` in holdfast.deploy.json.',
      )
    process.exitCode = 1
    return
  }
  await write(outputs, force)
  for (const note of notes) print(`- ${note}`)
}

/** Returns the patterns for the declared migrations, whose folder can have any name. */
function listMigrations({ services }: System, root: string): readonly string[] {
  return services.flatMap(({ db: { migrations } }) => {
    if (migrations === undefined) return []
    const path = relative(
      root,
      migrations instanceof URL ? fileURLToPath(migrations) : migrations,
    ).replaceAll(sep, '/')
    return path.endsWith('.sql')
      ? path
      : [posix.join(path, '*.sql'), posix.join(path, '*_journal.json')]
  })
}

async function write(outputs: readonly OutputFile[], force: boolean): Promise<void> {
  const changed = outputs.filter(({ state }) => state === 'out of date')
  if (changed.length > 0 && !force) {
    throw new HoldfastError('HF_USAGE', {
      detail: `these files exist and would change, so nothing was written: ${changed.map(({ path }) => path).join(', ')}`,
      fix: 'Pass --force to replace them.',
    })
  }
  for (const { path, text, state } of outputs) {
    if (state !== 'up to date') {
      accessFile(path, () => mkdirSync(dirname(path), { recursive: true }))
      await writeOutputFile(path, text)
    }
    print(state === 'up to date' ? `${path} is up to date` : `Wrote ${path}`)
  }
}

function compare(file: string, text: string): OutputFile {
  const path = relative('.', file)
  // Git may have converted the line endings.
  const current = readText(path)?.replaceAll('\r\n', '\n')
  if (current === undefined) return { path, text, state: 'missing' }
  return { path, text, state: current === text ? 'up to date' : 'out of date' }
}

/**
 * Reads the deployment settings next to `system.ts`, or else next to `package.json`, because the
 * folder of a compiled system is build output.
 *
 * @throws HF_USAGE (effect none)
 */
function readSettings(folder: string, system: System): DeploySettings {
  const nearest = join(folder, SETTINGS_FILE)
  const path = existsSync(nearest) ? nearest : join(findProjectRoot(resolve(folder)), SETTINGS_FILE)
  const text = readText(path) ?? '{}'
  const value = accessFile(path, (): unknown => JSON.parse(text))
  return parseSettings(value, system)
}

function readText(path: string): string | undefined {
  return existsSync(path) ? accessFile(path, () => readFileSync(path, 'utf8')) : undefined
}

function accessFile<T>(path: string, access: () => T): T {
  try {
    return access()
  } catch (cause) {
    const fix = 'Check the path, its permissions and, for a JSON file, its syntax.'
    throw new HoldfastError('HF_USAGE', { detail: `${path} cannot be used`, fix, cause })
  }
}

function findProjectRoot(folder: string): string {
  for (let each = folder; each !== dirname(each); each = dirname(each))
    if (existsSync(join(each, 'package.json'))) return each
  throw new HoldfastError('HF_USAGE', {
    detail: `there is no package.json in ${folder} or above it`,
    fix: 'Run the command in a Node.js project.',
  })
}
