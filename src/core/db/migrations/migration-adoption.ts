/**
 * Finds the migrations that Prisma or drizzle-kit has already applied, so that Holdfast can take
 * over their database without running anything twice. Their history tables are only read.
 */
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Transaction } from '../database.ts'
import { DEFAULT_SCHEMA } from '../framework-schema.ts'
import { fileNameOf, type Migration } from './migration.ts'

interface PrismaRow {
  readonly name: string
  readonly checksum: string
  readonly isFinished: boolean
}

// `to_regclass` would raise an error for a schema that the role may not use.
const HISTORY_TABLES = `
  select relname::text as name from pg_class join pg_namespace on pg_namespace.oid = relnamespace
  where ((relname = '_prisma_migrations' and pg_table_is_visible(pg_class.oid))
      or (relname = '__drizzle_migrations' and nspname = 'drizzle'))
    and has_schema_privilege(relnamespace, 'usage')`

const ANY_TABLE_ON_PATH = `
  select from pg_tables where schemaname = any(current_schemas(false)) limit 1`

const PRISMA_HISTORY = `
  select migration_name::text as name, checksum::text, finished_at is not null as "isFinished"
  from _prisma_migrations where rolled_back_at is null`

/**
 * Returns those of `pending` that another tool has applied.
 *
 * @throws HF_MIGRATION_INVALID or HF_MIGRATION_CHANGED if its history does not match the files.
 */
export async function findAdoptable(
  tx: Transaction,
  files: readonly Migration[],
  pending: readonly Migration[],
): Promise<readonly Migration[]> {
  if (pending.length === 0) return []
  const tables = (await tx.query<{ name: string }>(HISTORY_TABLES)).rows.map(({ name }) => name)
  if (tables.includes('_prisma_migrations')) {
    const { rows } = await tx.query<PrismaRow>(PRISMA_HISTORY)
    const adoptable = pending.filter((file) => isAppliedByPrisma(file, rows))
    if (adoptable.length > 0) return adoptable
  }
  if (!tables.includes('__drizzle_migrations')) return []
  if (!(await mayOwnDrizzleHistory(tx, pending.length === files.length))) return []
  const { rows } = await tx.query<{ hash: string }>('select hash from drizzle.__drizzle_migrations')
  return findAppliedByDrizzle(
    files,
    pending,
    rows.map(({ hash }) => hash),
  )
}

/**
 * drizzle-kit keeps one history for all schemas of a database. A service with a schema of its own
 * therefore reads it only once, and only if it already has tables.
 */
async function mayOwnDrizzleHistory(tx: Transaction, isFirstRun: boolean): Promise<boolean> {
  if (tx.schema === DEFAULT_SCHEMA) return true
  return isFirstRun && (await tx.query(ANY_TABLE_ON_PATH)).rows.length > 0
}

function isAppliedByPrisma(file: Migration, rows: readonly PrismaRow[]): boolean {
  const row = rows.find(({ name }) => `${name}/migration.sql` === file.path)
  if (row === undefined) return false
  if (!row.isFinished) {
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `Prisma started ${row.name} on this database and did not finish it`,
      fix: 'Wait for Prisma, or repair the database and run `prisma migrate resolve`.',
    })
  }
  if (hashesOf(file).includes(row.checksum)) return true
  throw new HoldfastError('HF_MIGRATION_CHANGED', {
    detail: `Prisma applied ${fileNameOf(file)} with different contents`,
    fix: baselineFix('Restore the original file'),
  })
}

/** drizzle-kit records a hash for each file, and does not notice when an applied file is edited. */
function findAppliedByDrizzle(
  files: readonly Migration[],
  pending: readonly Migration[],
  hashes: readonly string[],
): readonly Migration[] {
  const unmatched = [...hashes]
  const applied = files.filter((file) => {
    const own = hashesOf(file)
    const index = unmatched.findIndex((hash) => own.includes(hash))
    return index >= 0 && unmatched.splice(index, 1).length > 0
  })
  const adoptable = pending.filter((file) => applied.includes(file))
  // Once files are recorded, as by a baseline, the remaining rows no longer stand for pending files.
  if (pending.length < files.length) return adoptable
  const doubtful = pending.find((file) => !applied.includes(file))
  if (doubtful === undefined || applied.length === 0 || unmatched.length === 0) return adoptable
  throw new HoldfastError('HF_MIGRATION_CHANGED', {
    detail: `drizzle-kit applied ${unmatched.length} migration(s) that match no file, so ${fileNameOf(doubtful)} may have been edited after it was applied`,
    fix: baselineFix('Restore the original files'),
  })
}

function baselineFix(alternative: string): string {
  return `${alternative}, or name the last applied file with \`holdfast migrate --service <name> --baseline <file>\`.`
}

/** Both tools hash the bytes of the file, whose line endings depend on the checkout. */
function hashesOf({ sql }: Migration): readonly string[] {
  const unix = sql.replaceAll('\r\n', '\n')
  return [sql, unix, unix.replaceAll('\n', '\r\n')].map((text) =>
    createHash('sha256').update(text).digest('hex'),
  )
}
