/**
 * PGlite's package: found when the first embedded database is opened, because whoever has a PostgreSQL
 * server need not install it.
 */
import { readFileSync } from 'node:fs'
import { HoldfastError } from '../../errors/index.ts'

/** Its `package.json`. @throws HF_DB_UNREACHABLE (effect none) if it is not installed. */
export function pgliteManifest(): URL {
  try {
    return new URL('../package.json', import.meta.resolve('@electric-sql/pglite'))
  } catch (cause) {
    throw new HoldfastError('HF_DB_UNREACHABLE', {
      detail: 'an embedded database needs the package @electric-sql/pglite, which is not installed',
      fix: 'Run `npm install @electric-sql/pglite`, or name a PostgreSQL server in DATABASE_URL.',
      cause,
    })
  }
}

/** The version that is installed; a database belongs to it. @throws HF_DB_UNREACHABLE as above. */
export function pgliteVersion(): string {
  const { version }: { readonly version: string } = JSON.parse(
    readFileSync(pgliteManifest(), 'utf8'),
  )
  return version
}
