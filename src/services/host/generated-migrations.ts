/**
 * Recognizes the migration folders that other tools generate:
 *
 * - drizzle-kit 0.x: `NAME.sql`, in the order of `meta/_journal.json`.
 * - drizzle-kit 1.x and Prisma: `NAME/migration.sql`, in the order of the names.
 * - Supabase and others: `TIMESTAMP_name.sql`, in the order of the names.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { readMigrationFile, rejectUnsupportedFiles } from './sql-folder.ts'

const JOURNAL = 'meta/_journal.json'
const NESTED = /^[^/]+\/migration\.sql$/
const TIMESTAMPED = /^\d{10,}_[^/]+\.sql$/

/** Prisma's documentation keeps a rollback script next to each migration. */
const NESTED_ROLLBACK = /^[^/]+\/down\.sql$/

/**
 * Returns the paths of the migrations in order, or `undefined` if no tool generated the folder.
 * `paths` is the result of `listMigrationFiles`.
 *
 * @throws HF_MIGRATION_INVALID (effect none) if a file would not be applied, or is missing.
 */
export async function orderGeneratedMigrations(
  folder: URL,
  paths: readonly string[],
): Promise<readonly string[] | undefined> {
  if (isDrizzleFolder(folder)) return orderByJournal(folder, paths)
  if (paths.length > 0 && paths.every((path) => TIMESTAMPED.test(path))) return paths
  const nested = paths.filter((path) => NESTED.test(path))
  if (nested.length === 0 || paths.some((path) => !path.includes('/'))) return undefined
  rejectUnsupportedFiles(
    folder,
    paths.filter((path) => !NESTED.test(path) && !NESTED_ROLLBACK.test(path)),
    'Only NAME/migration.sql is applied. Move the other files out of the folder.',
  )
  return nested.toSorted((one, other) => (folderOf(one) < folderOf(other) ? -1 : 1))
}

/** True if drizzle-kit 0.x has generated the folder. */
export function isDrizzleFolder(folder: URL): boolean {
  return existsSync(join(fileURLToPath(folder), JOURNAL))
}

function folderOf(path: string): string {
  return path.slice(0, path.indexOf('/'))
}

async function orderByJournal(folder: URL, paths: readonly string[]): Promise<readonly string[]> {
  const journal: unknown = JSON.parse(await readMigrationFile(folder, JOURNAL))
  const entries: unknown = journal instanceof Object ? Reflect.get(journal, 'entries') : undefined
  if (!Array.isArray(entries)) throw new Error(`${JOURNAL} has no entries`)
  const listed = entries.map((entry: unknown) => `${String(Reflect.get(Object(entry), 'tag'))}.sql`)
  const wrong = listed.find((path, index) => !paths.includes(path) || listed.indexOf(path) < index)
  if (wrong !== undefined) {
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `${JOURNAL} in ${fileURLToPath(folder)} lists ${wrong}, which is missing or listed twice`,
      fix: 'Restore the file, or remove the entry with `drizzle-kit drop`.',
    })
  }
  rejectUnsupportedFiles(
    folder,
    paths.filter((path) => !listed.includes(path)),
    `They are not in ${JOURNAL}. Create a handwritten migration with \`drizzle-kit generate --custom\`.`,
  )
  return listed
}
