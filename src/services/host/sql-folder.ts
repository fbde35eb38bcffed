/**
 * Finds and reads the migration files in a folder, for `migrations.ts` and `read-schema.ts`.
 *
 * The search also returns files that those loaders do not apply, such as SQL in a subfolder or a
 * migration written as code. The loaders report them as an error instead of ignoring them.
 */
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HoldfastError } from '../../core/base/errors/error.ts'

/**
 * The maximum number of directory entries to visit. The search follows symbolic links, which can
 * form a cycle.
 */
const ENTRIES_MAX = 50_000

/** The maximum number of paths that an error message lists. */
const LISTED_MAX = 5

const SQL = /\.(?:p|pg)?sql$/i

/**
 * Matches a migration written as code, as in Knex and TypeORM: `0002_index.ts`,
 * `0002_index/migration.js`.
 */
const NUMBERED_CODE = /^\d.*\.[cm]?[jt]s$/

/**
 * Lists the files in and below `folder` that look like migrations, as sorted relative paths
 * separated by `/`.
 *
 * Hidden folders are skipped, because a Kubernetes volume stores a second copy of each file in one.
 */
export async function listMigrationFiles(folder: URL): Promise<readonly string[]> {
  const root = fileURLToPath(folder)
  const files: string[] = []
  const paths = await readdir(root)
  for (const path of paths) {
    if (paths.length > ENTRIES_MAX) throw new Error(`it has more than ${ENTRIES_MAX} entries`)
    // A broken link is treated as a file, so that one named like a migration causes an error
    // instead of being skipped.
    const found = await stat(join(root, path)).catch(() => undefined)
    if (found?.isDirectory() !== true) {
      if (SQL.test(path) || NUMBERED_CODE.test(path)) files.push(path)
    } else if (!/(?:^|\/)(?:\.[^/]*|node_modules)$/.test(path)) {
      paths.push(...(await readdir(join(root, path))).map((name) => `${path}/${name}`))
    }
  }
  return files.toSorted()
}

/** Reads one of the listed files. */
export async function readMigrationFile(folder: URL, path: string): Promise<string> {
  return readFile(join(fileURLToPath(folder), path), 'utf8')
}

/**
 * Rejects files that would not be applied.
 *
 * @throws HF_MIGRATION_INVALID (effect none) unless `paths` is empty.
 */
export function rejectUnsupportedFiles(folder: URL, paths: readonly string[], fix: string): void {
  if (paths.length === 0) return
  const more = paths.length > LISTED_MAX ? ` and ${paths.length - LISTED_MAX} more` : ''
  throw new HoldfastError('HF_MIGRATION_INVALID', {
    detail: `${fileURLToPath(folder)} has files that would not be applied: ${paths.slice(0, LISTED_MAX).join(', ')}${more}`,
    fix,
  })
}
