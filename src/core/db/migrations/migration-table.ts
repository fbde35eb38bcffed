/**
 * Reads and writes `hf.migration`, the record of applied migrations.
 */
import type { Executor } from '../connection.ts'
import type { MigrationRecord } from './migration-history.ts'
import { checksumOf, type Migration } from './migration.ts'

/** The records of each scope, in the order of their numbers. */
export type AppliedMigrations = ReadonlyMap<string, readonly MigrationRecord[]>

/** Reads all records. The table must exist. */
export async function readApplied(executor: Executor): Promise<AppliedMigrations> {
  const { rows } = await executor.query<MigrationRecord & { readonly scope: string }>(
    'select scope, number, name, checksum from hf.migration order by scope collate "C", number',
  )
  return Map.groupBy(rows, ({ scope }) => scope)
}

/** Like `readApplied`, for a database that may never have been migrated. */
export async function readAppliedIfAny(executor: Executor): Promise<AppliedMigrations> {
  const { rows } = await executor.query(`select where to_regclass('hf.migration') is not null`)
  return rows.length === 0 ? new Map() : readApplied(executor)
}

/** Records a migration as applied. */
export async function recordApplied(
  executor: Executor,
  scope: string,
  migration: Migration,
): Promise<void> {
  const { path, number, name } = migration
  const params = [scope, path === undefined ? number : null, path ?? name, checksumOf(migration)]
  await executor.query(RECORD, params)
}

// Generated migrations are numbered in the order in which they were applied.
const RECORD = `
  insert into hf.migration (scope, number, name, checksum)
  select $1, coalesce($2::int, max(number) + 1, 1), $3, $4 from hf.migration where scope = $1`
