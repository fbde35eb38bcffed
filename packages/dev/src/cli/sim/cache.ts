/**
 * Lets the simulation commands keep migrated databases and transpiled programs in `.holdfast/sim/cache`.
 */
import { resolve } from 'node:path'
import { DiskCache } from 'holdfast/internal'
import { hashOwnCode, useDiskCache } from '../../sim/index.ts'
import { ensureResultsFolder, RESULTS_FOLDER } from './regressions.ts'

let enabled: Promise<void> | undefined

/** Turns the cache on for the rest of the process. */
export async function useCache(): Promise<void> {
  return (enabled ??= enable())
}

async function enable(): Promise<void> {
  try {
    ensureResultsFolder()
  } catch {
    // The results cannot be saved either, which is reported when there are some.
    return
  }
  useDiskCache(new DiskCache(resolve(RESULTS_FOLDER, 'cache')), await hashOwnCode())
}
