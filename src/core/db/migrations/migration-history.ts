/**
 * Compares migration files with the record of applied migrations (applied-files-are-immutable and
 * newer-migrations-are-tolerated in `migrate.ts`). Performs no I/O.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { checksumOf, fileNameOf, invalidMigrationsError, type Migration } from './migration.ts'

/** One row of hf.migration. */
export interface MigrationRecord {
  readonly number: number
  readonly name: string
  readonly checksum: string
}

/** The difference between the files and the records. */
export interface Comparison {
  /** The files that are not applied, in order. */
  readonly pending: readonly Migration[]
  /** The records for which this release has no file. */
  readonly newer: readonly MigrationRecord[]
}

/** Returns the file name of an applied migration. A generated one is recorded under its path. */
export function fileNameOfRecord(record: MigrationRecord): string {
  return /\.sql$/i.test(record.name) ? record.name : fileNameOf(record)
}

/**
 * Validates the files against the records. Both must be sorted by number.
 *
 * @throws HF_MIGRATION_INVALID, HF_MIGRATION_CHANGED
 */
export function compareHistory(
  records: readonly MigrationRecord[],
  files: readonly Migration[],
): Comparison {
  return files[0]?.path === undefined
    ? compareByNumber(records, files)
    : compareByPath(records, files)
}

function compareByNumber(
  records: readonly MigrationRecord[],
  files: readonly Migration[],
): Comparison {
  const newer = records.filter(({ number }) => number > (files.at(-1)?.number ?? -1))
  for (const record of records.filter((each) => !newer.includes(each))) {
    const file = files.find(({ number }) => number === record.number)
    if (file === undefined) {
      throw invalidMigrationsError(
        `${fileNameOfRecord(record)} was applied to this database, but the file is missing`,
      )
    }
    assertUnchanged(file, record)
  }
  const newest = records.at(-1)?.number ?? 0
  const pending = files.filter(({ number }) => !records.some((each) => each.number === number))
  const outOfOrder = pending.find(({ number }) => number < newest)
  if (outOfOrder !== undefined) {
    throw invalidMigrationsError(
      `${fileNameOf(outOfOrder)} is out of order: migration ${newest} is already applied`,
    )
  }
  return { pending, newer }
}

/**
 * Generated names start with the time of generation, so a merged branch adds files before applied
 * ones. As in Prisma and drizzle-kit, they are applied late. An older release then lacks a file in
 * the middle, so a missing file is not an error either.
 */
function compareByPath(
  records: readonly MigrationRecord[],
  files: readonly Migration[],
): Comparison {
  const unmatched = new Map(records.map((each) => [fileNameOfRecord(each), each]))
  const unknownFiles = files.filter((file) => {
    const record = unmatched.get(fileNameOf(file))
    if (record !== undefined) assertUnchanged(file, record)
    return !unmatched.delete(fileNameOf(file))
  })
  // `drizzle-kit up` renames every file without changing it.
  const pending = unknownFiles.filter((file) => {
    const checksum = checksumOf(file)
    const renamed = [...unmatched].find(([, record]) => record.checksum === checksum)
    return renamed === undefined || !unmatched.delete(renamed[0])
  })
  return { pending, newer: [...unmatched.values()] }
}

function assertUnchanged(file: Migration, record: MigrationRecord): void {
  const checksum = checksumOf(file)
  if (checksum === record.checksum) return
  throw new HoldfastError('HF_MIGRATION_CHANGED', {
    detail: `${fileNameOf(file)} was applied with checksum ${record.checksum.slice(0, 12)}…, but its checksum is now ${checksum.slice(0, 12)}…`,
    ...(file.isSchemaDump === true
      ? { fix: 'Delete the .holdfast directory, which recreates the development databases.' }
      : {}),
  })
}
