/**
 * Opens PGlite in the current thread. This module avoids importing the rest of Holdfast, so that a
 * worker thread starts quickly.
 *
 * A new database is unpacked from a template that contains the output of `initdb`. Running `initdb`
 * in WebAssembly takes seconds, whereas unpacking takes a fraction of a second.
 */
import { existsSync, mkdirSync, openAsBlob, renameSync, rmSync } from 'node:fs'
import { mkdir, rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { importInMainRealm } from '../../base/modules/main-realm.ts'
import { installExtensions } from './extensions.ts'
import { untar } from './untar.ts'

/** Where a database and its template are stored. */
export interface DatabaseLocation {
  /** The directory that holds the database. If it is undefined, the database is in memory. */
  readonly directory: string | undefined
  /** The archive of `initdb` output. If it is undefined, `initdb` is run. */
  readonly template: string | undefined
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
  const { directory, template, olderPackage } = location
  if (directory === undefined) return create(undefined, template)
  const files = join(directory, 'data')
  if (template !== undefined && !existsSync(files)) unpack(template, files)
  // PostgreSQL's own lock file provides no exclusion here, and if a kill leaves it empty, the
  // database cannot start.
  rmSync(join(files, 'postmaster.pid'), { force: true })
  return create(files, undefined, olderPackage)
}

/** Unpacks the template atomically, by renaming a temporary directory once it is complete. */
function unpack(template: string, files: string): void {
  const partial = `${files}.partial`
  rmSync(partial, { recursive: true, force: true })
  mkdirSync(partial, { recursive: true, mode: 0o700 })
  untar(template, partial)
  renameSync(partial, files)
}

/** Runs `initdb` and writes the result to an archive atomically. */
export async function packTemplate(target: string): Promise<void> {
  const { PGlite } = await importPglite()
  const database = await PGlite.create({ initDbStartParams: INITDB_ARGS })
  const packed = await database.dumpDataDir('none')
  await database.close()
  await mkdir(dirname(target), { recursive: true })
  const partial = `${target}.${process.pid}.partial`
  await writeFile(partial, packed.stream())
  await rename(partial, target)
}

/** Uses 1 MB WAL segments instead of 16 MB, which shrinks a new database from 39 MB to 23 MB. */
const INITDB_ARGS = ['--wal-segsize=1']

async function create(
  files: string | undefined,
  template: string | undefined,
  olderPackage?: string,
): Promise<OpenPglite> {
  const { PGlite } = await importPglite(olderPackage)
  // PGlite's error does not include the cause, so take it from the PostgreSQL log.
  let reason: string | undefined
  const database = await PGlite.create({
    initDbStartParams: INITDB_ARGS,
    onStderr(line) {
      reason ??= /\b(?:FATAL|PANIC): +(.+)/.exec(line)?.[1]
      return false
    },
    ...(files === undefined ? {} : { dataDir: files }),
    ...(template === undefined ? {} : { loadDataDir: await openAsBlob(template) }),
  }).catch((cause: unknown) => {
    throw reason === undefined ? cause : new Error(reason, { cause })
  })
  installExtensions(database, olderPackage)
  return database
}

async function importPglite(
  name = '@electric-sql/pglite',
): Promise<typeof import('@electric-sql/pglite')> {
  return importInMainRealm(name)
}
