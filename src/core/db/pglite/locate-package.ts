/**
 * Locates the PGlite package on first use. It is optional, because applications that use a
 * PostgreSQL server do not need it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { importInMainRealm } from '../../base/modules/main-realm.ts'
import { resolveOptional } from '../../base/modules/optional-module.ts'
import { HoldfastError } from '../../base/errors/error.ts'

/** The name under which the development tools install PGlite 0.5, beside the application's own PGlite. */
const PGLITE_FOR_POSTGRES_18 = 'pglite-0.5'

/**
 * Returns the name of the package that opens the database in `directory`, or `undefined` if the application's own
 * PGlite does. PostgreSQL reads only the files of its own major version, which is 18 in PGlite 0.5 and 19 in PGlite 0.6.
 *
 * Rejected alternative: converting the files. That needs the older package too, and also `pg_dump`.
 *
 * @throws HF_DB_UNREACHABLE (effect none) if the package is not installed.
 */
export function findOlderPglite(directory: string): string | undefined {
  const versionFile = join(directory, 'data', 'PG_VERSION')
  const isPostgres18 = existsSync(versionFile) && readFileSync(versionFile, 'utf8').trim() === '18'
  if (!isPostgres18 || pgliteVersion().startsWith('0.5.')) return undefined
  try {
    resolveOptional(PGLITE_FOR_POSTGRES_18)
    return PGLITE_FOR_POSTGRES_18
  } catch (cause) {
    throw new HoldfastError('HF_DB_UNREACHABLE', {
      detail: `the embedded database in ${directory} has the files of PostgreSQL 18, which PGlite ${pgliteVersion()} cannot read`,
      fix: `Run \`npm install --save-dev ${PGLITE_FOR_POSTGRES_18}@npm:@electric-sql/pglite@0.5\`.`,
      cause,
    })
  }
}

/**
 * Returns the URL of PGlite's `package.json`.
 *
 * @throws HF_DB_UNREACHABLE (effect none) if it is not installed.
 */
export function pgliteManifest(): URL {
  try {
    return new URL('../package.json', pathToFileURL(resolveOptional('@electric-sql/pglite')))
  } catch (cause) {
    throw new HoldfastError('HF_DB_UNREACHABLE', {
      detail: 'an embedded database needs the package @electric-sql/pglite, which is not installed',
      fix: 'Run `npm install @electric-sql/pglite@0.6`, or set DATABASE_URL to a PostgreSQL server.',
      cause,
    })
  }
}

/**
 * Returns the installed PGlite version. Database files are specific to the version that created
 * them.
 *
 * @throws HF_DB_UNREACHABLE if it is not installed.
 */
export function pgliteVersion(): string {
  const { version }: { readonly version: string } = JSON.parse(
    readFileSync(pgliteManifest(), 'utf8'),
  )
  return version
}

/** Imports the application's own PGlite, or the package with this name. */
export async function importPglite(
  name = '@electric-sql/pglite',
): Promise<typeof import('@electric-sql/pglite')> {
  return importInMainRealm(name)
}
