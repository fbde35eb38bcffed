/**
 * Locates the PGlite package on first use. It is optional, because applications that use a
 * PostgreSQL server do not need it.
 */
import { readFileSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { resolveOptional } from '../../base/modules/optional-module.ts'
import { HoldfastError } from '../../base/errors/error.ts'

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
      fix: 'Run `npm install @electric-sql/pglite@0.5`, or set DATABASE_URL to a PostgreSQL server.',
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
