/**
 * Finds what the user wrote: the system in `system.ts`.
 */
import { readdir } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HoldfastError } from '../../errors/index.ts'
import { type System, systemIn } from '../../model/index.ts'
import { placeOf } from '../../telemetry/index.ts'

/**
 * The system that a folder declares.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) if there is no file, no export, or the file does not load.
 */
export async function loadSystem(folder: string): Promise<System> {
  const file = await systemFile(folder)
  const found = systemIn(await importUserModule(file))
  if (found !== undefined) return found
  throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
    detail: `${file} exports no system`,
    fix: `Export one: export const shop = system('shop', { services: [orders] })`,
  })
}

/** The file that declares the system of a folder. @throws HF_SYSTEM_NOT_FOUND (effect none) as above */
export async function systemFile(folder: string): Promise<string> {
  return findFile(folder, (name) => /^system\.(ts|js|mjs)$/.test(name), 'system.ts')
}

/** Finds the one file in a folder whose name fits. `wanted` describes it in error messages. */
export async function findFile(
  folder: string,
  fits: (name: string) => boolean,
  wanted: string,
): Promise<string> {
  const path = resolve(folder)
  const names = await readdir(path).catch((cause: unknown) => {
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `the folder ${folder} cannot be read`,
      cause,
    })
  })
  // What was compiled beside its source may be of yesterday.
  const isCompiled = (name: string): boolean => names.includes(name.replace(/\.m?js$/, '.ts'))
  const found = names.filter((name) => fits(name) && (name.endsWith('.ts') || !isCompiled(name)))
  const [name] = found
  if (name === undefined)
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', { detail: `there is no ${wanted} in ${folder}` })
  if (found.length === 1) return join(path, name)
  throw new HoldfastError('HF_USAGE', {
    detail: `${folder} has ${found.toSorted().join(' and ')}, of which one is meant`,
    fix: 'Name the file instead of the folder, or keep the others elsewhere.',
  })
}

/** Imports a module of the user's project, and turns a failure into an error with a fix. */
export async function importUserModule(file: string): Promise<Readonly<Record<string, unknown>>> {
  try {
    // A module's namespace is a record of its exports.
    return (await import(pathToFileURL(file).href)) as Readonly<Record<string, unknown>>
  } catch (cause) {
    const place = cause instanceof Error ? placeOf(cause.stack) : undefined
    const where = place === undefined ? '' : ` (${place})`
    if (cause instanceof HoldfastError) {
      const { code, detail, fix } = cause
      throw new HoldfastError(code, { detail: `${detail}${where}`, fix })
    }
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `${basename(file)} does not load${where}`,
      fix: fixOf(cause),
      cause,
    })
  }
}

/** The way out of what Node most often refuses in a file that an editor accepts. */
function fixOf(cause: unknown): string {
  const code: unknown = Reflect.get(Object(cause), 'code')
  const isFile = code === 'ERR_MODULE_NOT_FOUND' && 'url' in Object(cause)
  if (isFile) return 'Write the whole name of the file, as Node wants it: `./contract.ts`.'
  if (code === 'ERR_MODULE_NOT_FOUND') return 'Install the package that is named.'
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
    return 'Write it without enum, namespace and parameter properties: Node only removes types.'
  return 'Correct the file; `node` refuses it, too.'
}
