/**
 * Makes the extensions in PGlite's package available to CREATE EXTENSION, and those of every installed package
 * `@electric-sql/pglite-*`, such as pgvector.
 *
 * PGlite's own `extensions` option compiles every library at startup. Here the files are only
 * copied, and PostgreSQL loads a library when a statement first needs it, as it does on a server.
 */
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { resolveOptional } from '../../base/modules/optional-module.ts'
import { filesInArchive } from './untar.ts'

/** The part of PGlite that installing needs. */
interface FileTarget {
  copyToFS(path: string, content: Uint8Array): void
}

/** Where PostgreSQL is installed in PGlite's file system. */
const PREFIX = '/pglite'

/** Copies the files of all bundled extensions into an open PGlite. `olderPackage` names it, unless it is the application's. */
export function installExtensions(database: FileTarget, olderPackage?: string): void {
  if (typeof database.copyToFS !== 'function')
    throw new Error(
      'this version of PGlite cannot load extensions. Install @electric-sql/pglite 0.5 or later',
    )
  for (const [path, content] of readBundles(olderPackage))
    database.copyToFS(`${PREFIX}/${path}`, content)
}

/**
 * Returns the libraries of the bundled extensions that `sql` may create, and of those that they
 * require, in the order in which to load them. Returns `undefined` if it creates no extension.
 */
export function librariesFor(sql: string): readonly string[] | undefined {
  if (!/\bcreate\s+extension\b/i.test(sql)) return undefined
  const files = readBundles()
  const libraries = new Set<string>()
  const add = (extension: string): void => {
    const control = files.get(`share/postgresql/extension/${extension}.control`)?.toString() ?? ''
    for (const required of /^requires = '(.*)'/m.exec(control)?.[1]?.split(',') ?? [])
      add(required.trim())
    const library = /^module_pathname = '(.*)'/m.exec(control)?.[1]
    if (library !== undefined) libraries.add(library)
  }
  // Any word counts, because the name can be in a string or follow a comment.
  for (const word of [...new Set(sql.toLowerCase().match(/\w+(?:-\w+)*/g))].toSorted()) add(word)
  return [...libraries]
}

/** Returns a hash of all that `installExtensions` installs. */
export function hashExtensions(): string {
  const hash = createHash('sha256')
  for (const path of listBundles()) hash.update(readFileSync(path))
  return hash.digest('hex')
}

function readBundles(olderPackage?: string): ReadonlyMap<string, Buffer> {
  return new Map(
    listBundles(olderPackage)
      .flatMap((path) => filesInArchive(gunzipSync(readFileSync(path))))
      .filter(([path]) => /^(?:lib|share)\/postgresql\//.test(path)),
  )
}

function listBundles(olderPackage?: string): readonly string[] {
  const own = dirname(resolveOptional(olderPackage ?? '@electric-sql/pglite'))
  // The package of an extension is compiled for the PostgreSQL of the application's own PGlite.
  const packages = olderPackage === undefined ? listExtensionFolders(own) : []
  const archives = [own, ...packages].flatMap((folder) => list(folder, /\.tar\.gz$/))
  return [...new Set(archives.map((each) => realpathSync(each)))]
}

function listExtensionFolders(pgliteFolder: string): readonly string[] {
  // With pnpm, the application's packages are not beside PGlite.
  const scopes = [join(pgliteFolder, '../..'), resolve('node_modules/@electric-sql')]
  return scopes.flatMap((scope) => list(scope, /^pglite-/)).map((each) => join(each, 'dist'))
}

function list(folder: string, pattern: RegExp): readonly string[] {
  const names = existsSync(folder) ? readdirSync(folder).toSorted() : []
  return names.filter((name) => pattern.test(name)).map((name) => join(folder, name))
}
