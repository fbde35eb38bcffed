/**
 * Parses and validates migration files. A migration is a plain SQL file that is applied once, in
 * order.
 */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../base/errors/error.ts'
import type { MigrationAdapter } from '../distribution.ts'

/** A migration is one change to a service's schema. */
export interface Migration {
  /**
   * The number from the file name `NNNN_name.sql`, or the position of a generated migration.
   * Migrations are applied in ascending order.
   */
  readonly number: number
  readonly name: string
  readonly sql: string
  /**
   * Set on one of Holdfast's migrations whose `sql` no longer has the parts that later ones replace or drop, such as an
   * earlier text of a function. It is the checksum of the whole text, which databases have recorded.
   */
  readonly releasedChecksum?: string
  /**
   * The path within the folder, if a tool such as Prisma or drizzle-kit generated the migration. It
   * then identifies the migration instead of `number`.
   */
  readonly path?: string
  /** True if drizzle-kit generated it. */
  readonly isFromDrizzle?: boolean
  /** True if the file is a whole schema, which is replaced when the schema changes. */
  readonly isSchemaDump?: boolean
  /** Present if the service's database is distributed. */
  readonly distribution?: MigrationAdapter
}

/** The name and contents of a file in the migrations directory. */
export interface MigrationFile {
  readonly fileName: string
  readonly text: string
}

const FILE_NAME = /^(\d{4})_([A-Za-z0-9_-]+)\.sql$/

/**
 * Parses the files of a directory into migrations, in ascending order. Files that do not end in
 * `.sql` are skipped.
 *
 * @throws HF_MIGRATION_INVALID listing every file that has an invalid name.
 */
export function parseMigrations(files: readonly MigrationFile[]): Migration[] {
  const sqlFiles = files.filter(({ fileName }) => fileName.endsWith('.sql'))
  const invalidNames = sqlFiles
    .map(({ fileName }) => fileName)
    .filter((name) => !FILE_NAME.test(name))
  if (invalidNames.length > 0)
    throw invalidMigrationsError(
      `these file names do not match NNNN_name.sql: ${invalidNames.join(', ')}`,
    )
  const migrations = sqlFiles.map(({ fileName, text }) => {
    const [, number = '', name = ''] = FILE_NAME.exec(fileName) ?? []
    return { number: Number(number), name, sql: text }
  })
  return sortMigrations(migrations)
}

/**
 * Returns the migrations in ascending order.
 *
 * @throws HF_MIGRATION_INVALID if a number is used twice or is not between 0 and 9999.
 */
export function sortMigrations(migrations: readonly Migration[]): Migration[] {
  const ordered = migrations.toSorted((left, right) => left.number - right.number)
  for (const [index, migration] of ordered.entries()) {
    const { number } = migration
    if (!Number.isInteger(number) || number < 0 || number > 9_999) {
      throw invalidMigrationsError(
        `the number of ${fileNameOf(migration)} is not between 0 and 9999`,
      )
    }
    const next = ordered[index + 1]
    if (next?.number === number) {
      throw invalidMigrationsError(
        `${fileNameOf(migration)} and ${fileNameOf(next)} have the same number`,
      )
    }
  }
  return ordered
}

/** Returns the migration's file name, such as `0001_orders.sql`. */
export function fileNameOf({ number, name, path }: Omit<Migration, 'sql'>): string {
  return path ?? `${String(number).padStart(4, '0')}_${name}.sql`
}

/** Returns the hexadecimal SHA-256 of the SQL. LF and CRLF line endings give the same checksum. */
export function checksumOf({
  sql,
  releasedChecksum,
}: Pick<Migration, 'sql' | 'releasedChecksum'>): string {
  return releasedChecksum ?? createHash('sha256').update(sql.replaceAll('\r\n', '\n')).digest('hex')
}

/** Creates an HF_MIGRATION_INVALID error. */
export function invalidMigrationsError(detail: string): HoldfastError {
  return new HoldfastError('HF_MIGRATION_INVALID', { detail })
}

/** The migrations of one feature, and whether the service needs its tables. */
export interface FeatureTables {
  readonly name: string
  readonly migrations: readonly Migration[]
  readonly isUsed: boolean
}
