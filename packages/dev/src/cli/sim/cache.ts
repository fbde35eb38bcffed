/**
 * Lets the simulation commands keep migrated databases and transpiled programs in `.holdfast/sim/cache`.
 */
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { hashSources, useDiskCache } from '../../sim/index.ts'
import { ensureResultsFolder, RESULTS_FOLDER } from './regressions.ts'

let enabled: Promise<void> | undefined

/** Entries are valid only for the same code of Holdfast, which its version number would not identify. */
export async function useCache(): Promise<void> {
  return (enabled ??= enable())
}

async function enable(): Promise<void> {
  const packages = [
    new URL('.', import.meta.resolve('holdfast/internal')),
    new URL('../..', import.meta.url),
  ]
  const hashes = await Promise.all(packages.map(async (each) => hashSources(fileURLToPath(each))))
  try {
    ensureResultsFolder()
  } catch {
    // The results cannot be saved either, which is reported when there are some.
    return
  }
  useDiskCache({ folder: resolve(RESULTS_FOLDER, 'cache'), version: hashes.join() })
}
