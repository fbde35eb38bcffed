/**
 * Migrates Holdfast's own tables: those of the core, and those of the features that a service uses.
 *
 * The core and each feature number their migrations separately, in a scope of `hf.migration`.
 *
 * Invariants:
 *   F1. A feature's tables are created when a release first uses it, and are never dropped. From
 *       then on every release migrates them, because a release that no longer uses the feature
 *       still checks what it has left behind.
 *   F2. All pending migrations commit together, so the core's tables are older than a feature's only
 *       if a release without that feature has migrated the database.
 *   F3. The tables of a feature that this release does not know belong to a newer release.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { Executor } from '../connection.ts'
import type { Transaction } from '../database.ts'
import { qualify } from '../framework-schema.ts'
import { incompleteRestoreError } from '../restore.ts'
import { CORE_MIGRATIONS, PRERELEASE_MIGRATION_NAMES } from '../schema.ts'
import { compareHistory, fileNameOfRecord } from './migration-history.ts'
import { runScript } from './migration-script.ts'
import {
  type AppliedMigrations,
  readApplied,
  readAppliedIfAny,
  recordApplied,
} from './migration-table.ts'
import { fileNameOf, type Migration } from './migration.ts'

/** The migrations of one feature, and whether the service needs its tables. */
export interface FeatureTables {
  readonly name: string
  readonly migrations: readonly Migration[]
  readonly isUsed: boolean
}

/** How Holdfast's migrations compare with a database. `applied` and `newer` are file names. */
interface FrameworkStatus {
  readonly applied: readonly string[]
  readonly pending: readonly { readonly scope: string; readonly migration: Migration }[]
  readonly newer: readonly string[]
}

const CORE_SCOPE = 'hf'
const FEATURE_PREFIX = 'hf:'

/** A SQL condition for a feature's first migration: the database was in use before it (F2). */
export const IS_ADDED_LATER_SQL = `exists (
  select from hf.migration where scope = 'hf' and number = 1 and applied_at < transaction_timestamp())`

/** Returns the scope of a feature's rows in `hf.migration`. */
export function featureScope({ name }: Pick<FeatureTables, 'name'>): string {
  return FEATURE_PREFIX + name
}

/** Returns the names of the features whose tables exist. It writes nothing, even to an empty database. */
export async function listInstalledFeatures(executor: Executor): Promise<ReadonlySet<string>> {
  const scopes = featureScopesIn(await readAppliedIfAny(executor))
  return new Set(scopes.map((scope) => scope.slice(FEATURE_PREFIX.length)))
}

/** Compares the records with this release. @throws HF_MIGRATION_INVALID, HF_MIGRATION_CHANGED */
export function compareFramework(
  records: AppliedMigrations,
  features: readonly FeatureTables[],
): FrameworkStatus {
  const [first] = records.get(CORE_SCOPE) ?? []
  if (PRERELEASE_MIGRATION_NAMES.includes(first?.name ?? '')) throw prereleaseSchemaError()
  const wanted = new Map([[CORE_SCOPE, CORE_MIGRATIONS]])
  for (const each of features) {
    const scope = featureScope(each)
    if (each.isUsed || records.has(scope)) wanted.set(scope, each.migrations)
  }
  const scopes = [...new Set([...wanted.keys(), ...featureScopesIn(records)])].map((scope) => {
    const applied = records.get(scope) ?? []
    return { scope, applied, ...compareHistory(applied, wanted.get(scope) ?? []) }
  })
  return {
    applied: scopes.flatMap(({ applied }) => applied.map(fileNameOfRecord)),
    pending: scopes.flatMap(({ scope, pending }) =>
      pending.map((migration) => ({ scope, migration })),
    ),
    newer: scopes.flatMap(({ newer }) => newer.map(fileNameOfRecord)),
  }
}

/**
 * Applies the pending migrations in a transaction that holds the migration lock. Returns their file
 * names, and those that a newer release has applied.
 */
export async function migrateFramework(
  tx: Transaction,
  features: readonly FeatureTables[],
): Promise<Pick<FrameworkStatus, 'applied' | 'newer'>> {
  const records = await readApplied(tx)
  const { pending, newer } = compareFramework(records, features)
  if (!records.has(CORE_SCOPE)) await assertNoFrameworkTables(tx)
  for (const { scope, migration } of pending) {
    await runScript(tx, migration, qualify(migration.sql, tx.schema))
    await recordApplied(tx, scope, migration)
  }
  return { applied: pending.map(({ migration }) => fileNameOf(migration)), newer }
}

function featureScopesIn(records: AppliedMigrations): readonly string[] {
  return [...records.keys()].filter((scope) => scope.startsWith(FEATURE_PREFIX))
}

async function assertNoFrameworkTables(tx: Transaction): Promise<void> {
  const { rows } = await tx.query(`select where to_regclass('hf.outbox') is not null`)
  if (rows.length > 0)
    throw incompleteRestoreError('hf.migration is empty, although the tables exist')
}

function prereleaseSchemaError(): HoldfastError {
  return new HoldfastError('HF_MIGRATION_CHANGED', {
    detail:
      'The tables in schema hf were created by a pre-release version of Holdfast and cannot be upgraded.',
    fix: 'For a development database, delete the .holdfast directory and start again. On a PostgreSQL server, drop and recreate the database. Both delete all of its data.',
  })
}
