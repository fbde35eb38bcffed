/**
 * Reads a service's migration files from disk. `db/migration.ts` parses them and `db/migrate.ts`
 * applies them.
 */
import { HoldfastError } from '../errors/index.ts'
import type { Service } from '../model/index.ts'
import { type Migration, parseMigrations } from '../db/index.ts'
import { listMigrationFiles, readMigrationFile, rejectUnsupportedFiles } from './sql-folder.ts'

/**
 * Returns the migrations of a service, in order.
 *
 * @throws HF_MIGRATION_INVALID (effect none) if the folder cannot be read, a file name is invalid,
 *   or a migration would not be applied, such as one in a subfolder.
 */
export async function readMigrations(service: Service): Promise<readonly Migration[]> {
  const folder = service.db.migrations
  try {
    const names = await listMigrationFiles(folder)
    rejectUnsupportedFiles(
      folder,
      names.filter((name) => name.includes('/') || !name.endsWith('.sql')),
      'Put each migration directly in the folder as NNNN_name.sql, and move other SQL out of it.',
    )
    const files = names.map(async (fileName) => ({
      fileName,
      text: await readMigrationFile(folder, fileName),
    }))
    return parseMigrations(await Promise.all(files))
  } catch (cause) {
    if (cause instanceof HoldfastError) throw cause
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `the migrations of '${service.name}' cannot be read from ${folder.pathname}`,
      cause,
    })
  }
}
