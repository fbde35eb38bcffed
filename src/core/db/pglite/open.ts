/**
 * Opens PGlite in the current thread. This module imports little of Holdfast, so that a worker thread
 * starts quickly.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { installExtensions } from './extensions.ts'
import { importPglite } from './locate-package.ts'
import { copyTemplate } from './template.ts'
import { untar } from './untar.ts'

/** Where a database is stored. */
export interface DatabaseLocation {
  /** The directory that holds the database. If it is undefined, the database is in memory. */
  readonly directory: string | undefined
  /** The package that opens the directory, if the application's own PGlite is too new for its files. */
  readonly olderPackage?: string | undefined
}

/** The subset of an open PGlite instance that the adapter uses. */
export interface OpenPglite {
  /** Sends wire protocol messages and returns the complete response. */
  execProtocolRaw(bytes: Uint8Array): Promise<Uint8Array>
  close(): Promise<void>
}

/** Opens the database, creating it if necessary. The caller must hold the lock on its directory. */
export async function openPglite(location: DatabaseLocation): Promise<OpenPglite> {
  const { directory, olderPackage } = location
  if (directory === undefined) return create({ loadDataDir: new Blob([await copyTemplate()]) })
  const files = join(directory, 'data')
  if (!existsSync(files)) unpack(await copyTemplate(), files)
  // PostgreSQL's own lock file provides no exclusion here, and if a kill leaves it empty, the
  // database cannot start.
  rmSync(join(files, 'postmaster.pid'), { force: true })
  return create({ dataDir: files }, olderPackage)
}

/** Unpacks the template atomically, by renaming a temporary directory once it is complete. */
function unpack(template: Buffer, files: string): void {
  const partial = `${files}.partial`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true, mode: 0o700 })
  untar(template, partial)
  renameSync(partial, files)
}

async function create(
  source: { readonly dataDir: string } | { readonly loadDataDir: Blob },
  olderPackage?: string,
): Promise<OpenPglite> {
  const { PGlite } = await importPglite(olderPackage)
  // PGlite's error does not include the cause, so take it from the PostgreSQL log.
  let reason: string | undefined
  const database = await PGlite.create({
    ...source,
    onStderr(line) {
      reason ??= /\b(?:FATAL|PANIC): +(.+)/.exec(line)?.[1]
      return false
    },
  }).catch((cause: unknown) => {
    throw reason === undefined ? cause : new Error(reason, { cause })
  })
  installExtensions(database, olderPackage)
  return database
}
