/**
 * Finds and loads the system that the user declared in `system.ts`, or the declarations of a worker in `jobs.ts`.
 */
import { existsSync, statSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { configOf, isPool, readPool, type ServeOptions } from '../../adapters/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import type { Config } from '../../host/index.ts'
import { type Environment, findSystem, type System, WORKER } from '../../model/index.ts'
import { findUserLocation } from '../../telemetry/index.ts'

const optionsBySystem = new WeakMap<System, ServeOptions>()

/**
 * Loads the system that is declared in a folder, or in a file.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if the file is missing, fails to load or exports no
 *   system.
 */
export async function loadSystem(path: string): Promise<System> {
  const file = await findSystemFile(path)
  const exports = await importUserModule(file)
  const found = findSystem(exports)
  if (found === undefined)
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `${file} exports no system, job, workflow or schedule`,
      fix: `Export one: export const shop = system('shop', { services: [orders] })`,
    })
  const given: ServeOptions = Object(exports['serveOptions'])
  const pool = found.name === WORKER ? Object.values(exports).find(isPool) : undefined
  const connection = pool && (await readPool(pool))
  const environment = connection && {
    ...(given.environment ?? process.env),
    ...connection.environment,
  }
  optionsBySystem.set(found, { ...connection, ...given, ...(environment && { environment }) })
  return found
}

/**
 * Returns the configuration of a system, with the credentials of the `serveOptions` or the pool that its file exports.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function projectConfig(system: System, environment?: Environment): Config {
  return configOf(system, { ...(environment && { environment }), ...optionsBySystem.get(system) })
}

/**
 * Finds the file that declares the system in a folder.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is none.
 */
export async function findSystemFile(path: string): Promise<string> {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === true) return resolve(path)
  const hasSystem = ['ts', 'js', 'mjs'].some((each) => existsSync(join(path, `system.${each}`)))
  const pattern = hasSystem ? /^system\.(ts|js|mjs)$/ : /^jobs\.(ts|js|mjs)$/
  return findFile(path, (name) => pattern.test(name), 'system.ts or jobs.ts')
}

/** Finds the only file in a folder whose name matches. `description` names it in error messages. */
export async function findFile(
  folder: string,
  matches: (name: string) => boolean,
  description: string,
): Promise<string> {
  const path = resolve(folder)
  const names = await readdir(path).catch((cause: unknown) => {
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `the folder ${folder} cannot be read`,
      cause,
    })
  })
  // Prefer the TypeScript source, because compiled output next to it may be out of date.
  const isCompiled = (name: string): boolean => names.includes(name.replace(/\.m?js$/, '.ts'))
  const found = names.filter((name) => matches(name) && (name.endsWith('.ts') || !isCompiled(name)))
  const [name] = found
  if (name === undefined)
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `there is no ${description} in ${folder}`,
    })
  if (found.length === 1) return join(path, name)
  throw new HoldfastError('HF_USAGE', {
    detail: `${folder} has ${found.toSorted().join(' and ')}, but only one can be used`,
    fix: 'Specify the file instead of the folder, or move the other files elsewhere.',
  })
}

/**
 * Imports a module of the user's project, and converts a failure to an error that suggests a fix.
 */
export async function importUserModule(file: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    // A module's namespace is a record of its exports.
    return (await import(pathToFileURL(file).href)) as Readonly<Record<string, unknown>>
  } catch (cause) {
    const location = cause instanceof Error ? findUserLocation(cause.stack) : undefined
    const where = location === undefined ? '' : ` (${location})`
    if (cause instanceof HoldfastError) {
      const { code, detail, fix } = cause
      throw new HoldfastError(code, { detail: `${detail}${where}`, fix })
    }
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `${basename(file)} failed to load${where}`,
      fix: suggestFix(cause),
      cause,
    })
  }
}

/** Suggests a fix for the most common reasons that Node rejects a file that an editor accepts. */
function suggestFix(cause: unknown): string {
  const code: unknown = Reflect.get(Object(cause), 'code')
  const tsx = 'If the project needs tsx, run the command with NODE_OPTIONS="--import tsx".'
  if (code === 'ERR_MODULE_NOT_FOUND' && !('url' in Object(cause)))
    return `Install the missing package. ${tsx}`
  if (code === 'ERR_MODULE_NOT_FOUND' || code === 'ERR_UNSUPPORTED_DIR_IMPORT')
    return `Include the file extension in the import, as Node requires: \`./contract.ts\`. ${tsx}`
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
    return `Rewrite the file without enums, namespaces and parameter properties. Node only strips types. ${tsx}`
  // Node also reports decorators, and `import` in a CommonJS project, as syntax errors.
  if (cause instanceof SyntaxError) return `Node cannot run the file as it is written. ${tsx}`
  return 'Correct the file. Running it with `node` fails too.'
}
