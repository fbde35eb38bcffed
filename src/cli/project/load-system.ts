/**
 * Finds and loads the system that the user declared in `system.ts`, or the declarations of a worker in `jobs.ts`.
 */
import { existsSync, statSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { configOf, type ServeOptions } from '../../serve/serve-options.ts'
import { type DatabaseAddress, isPool, readPool } from '../../core/client/application-pool.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Config } from '../../services/config/config.ts'
import type { Environment } from '../../core/model/dependency.ts'
import { findSystem } from '../../services/model/worker-system.ts'
import { WORKER } from '../../core/model/worker-name.ts'
import type { System } from '../../services/model/system.ts'
import { importUserModule } from './import-user-module.ts'
import { WORKER_VARIABLES } from '../../core/worker/worker-config.ts'
import { assertKnownVariables } from '../../core/runtime/known-variables.ts'

const EXTENSIONS = ['ts', 'js', 'mjs', 'cjs']

const projectsBySystem = new WeakMap<
  System,
  { readonly options: ServeOptions; readonly address: DatabaseAddress | undefined }
>()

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
      detail: `${file} exports no job, workflow, schedule, subscription or system`,
      fix: 'Export your declarations from it, or add the path of the right file to the command.',
    })
  const given: ServeOptions = Object(exports['serveOptions'])
  const pool = found.name === WORKER ? Object.values(exports).find(isPool) : undefined
  projectsBySystem.set(found, { options: given, address: pool && (await readPool(pool)) })
  return found
}

/**
 * Returns the configuration of a system, with the credentials of the `serveOptions` or the pool that its file exports.
 *
 * @throws HF_CONFIG_INVALID (effect none)
 */
export function projectConfig(system: System, environment?: Environment): Config {
  const { options = {}, address } = projectsBySystem.get(system) ?? {}
  const variables = options.environment ?? environment ?? process.env
  if (system.name !== WORKER) return configOf(system, { ...options, environment: variables })
  assertKnownVariables(variables)
  // As in `startWorker`, the application's other variables mean nothing here.
  const known = Object.entries(variables).filter(
    ([name]) => WORKER_VARIABLES.test(name) || name === 'HOLDFAST_DIR',
  )
  const own = { ...Object.fromEntries(known), ...(address && { DATABASE_URL: address.url }) }
  const credentials = address && { databaseCredentials: address.credentials }
  return {
    ...configOf(system, { ...credentials, ...options, environment: own }),
    driver: address?.driver,
  }
}

/**
 * Finds the file that declares the system in a folder. A worker's declarations may also be in its `src` folder.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is none.
 */
export async function findSystemFile(path: string): Promise<string> {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === true) return resolve(path)
  const sources = join(path, 'src')
  // Next to a `system.ts`, a `jobs.ts` is a part of a service.
  const isWorker = hasModule(sources, 'jobs') && !hasModule(sources, 'system')
  const folder = isWorker && lacksSystemFile(path) ? sources : path
  const stem = hasModule(folder, 'system') ? 'system' : 'jobs'
  const names = EXTENSIONS.map((each) => `${stem}.${each}`)
  return findFile(folder, (name) => names.includes(name), 'system.ts or jobs.ts')
}

/** True for a folder that has neither a `system` nor a `jobs` module at its top level. */
export function lacksSystemFile(path: string): boolean {
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
  return isFolder && !hasModule(path, 'system') && !hasModule(path, 'jobs')
}

function hasModule(folder: string, stem: string): boolean {
  return EXTENSIONS.some((each) => existsSync(join(folder, `${stem}.${each}`)))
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
  const isCompiled = (name: string): boolean => names.includes(name.replace(/\.[cm]?js$/, '.ts'))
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
