/**
 * Compares a database with Holdfast's own migrations: those of the core, and those of the features
 * that a service uses. `framework-upgrade.ts` applies them.
 *
 * The core and each feature number their migrations separately, in a scope of `hf.migration`.
 *
 * Invariants:
 *   feature-tables-are-never-dropped: A feature's tables are created when a release first uses it, and are never
 *     dropped. From then on every release migrates them, because a release that no longer uses the feature still checks
 *     what it has left behind.
 *   new-database-gets-tables-together: A new database gets all tables together, so the core's are older than a
 *     feature's only if a release without that feature has migrated the database.
 *   unknown-features-are-newer: The tables of a feature that this release does not know belong to a newer release.
 *   breaking-migrations-name-their-minimum: A migration that breaks older versions has a name that ends in `_needs_N`.
 *     A version that lacks migration N of that scope refuses the database.
 *   breaking-migration-awaits-its-minimum: Such a migration is refused while N is pending too, because a version
 *     without N may be running. If N is its own number, the running version stops safely instead.
 *   only-operators-skip-versions: That holds only for the version just before the migration. If earlier migrations are
 *     pending too, an older version may be running. Then only `holdfast migrate` upgrades the tables, and a worker or a
 *     client refuses them.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from '../db/connection.ts'
import type { Transaction } from '../db/database.ts'
import { incompleteRestoreError } from '../db/restore.ts'
import { CORE_MIGRATIONS } from './core-migrations.ts'
import {
  compareHistory,
  fileNameOfRecord,
  type MigrationRecord,
} from '../db/migrations/migration-history.ts'
import {
  type AppliedMigrations,
  readApplied,
  readAppliedIfAny,
} from '../db/migrations/migration-table.ts'
import { type FeatureTables, fileNameOf, type Migration } from '../db/migrations/migration.ts'

/** One of Holdfast's migrations that a database lacks. */
export interface PendingMigration {
  readonly scope: string
  readonly migration: Migration
  /** True if earlier migrations of the scope are applied, so that its tables may be in use. */
  readonly hasTables: boolean
}

/** How Holdfast's migrations compare with a database. `applied` and `newer` are file names. */
interface FrameworkStatus {
  readonly applied: readonly string[]
  readonly pending: readonly PendingMigration[]
  readonly newer: readonly string[]
}

const CORE_SCOPE = 'hf'
const FEATURE_PREFIX = 'hf:'

/**
 * A SQL condition for a feature's first migration: the database was in use before it
 * (new-database-gets-tables-together).
 */
export const IS_ADDED_LATER_SQL = `exists (
  select from hf.migration where scope = 'hf' and number = 1 and applied_at < transaction_timestamp())`

/** Returns the scope of a feature's rows in `hf.migration`. */
export function featureScope({ name }: Pick<FeatureTables, 'name'>): string {
  return FEATURE_PREFIX + name
}

/** Returns the names of the features whose tables exist. It writes nothing, even to an empty database. */
export async function listInstalledFeatures(executor: Executor): Promise<ReadonlySet<string>> {
  return featureNamesIn(await readAppliedIfAny(executor))
}

/**
 * Returns the migration that a version must have to work after this one, or 0 for none
 * (breaking-migrations-name-their-minimum).
 */
export function neededNumberOf({ name }: Pick<Migration, 'name'>): number {
  return Number(/_needs_(\d+)$/.exec(name)?.[1] ?? 0)
}

/** True if the migrations would stop a version that is too old to stop safely (only-operators-skip-versions). */
export function skipsVersion(pending: readonly PendingMigration[]): boolean {
  return pending.some(
    ({ scope, migration, hasTables }, index) =>
      hasTables &&
      neededNumberOf(migration) === migration.number &&
      pending[index - 1]?.scope === scope,
  )
}

/**
 * Compares the records with this release.
 *
 * @throws HF_MIGRATION_INVALID, HF_MIGRATION_CHANGED, HF_MIGRATION_INCOMPATIBLE
 */
export function compareFramework(
  records: AppliedMigrations,
  features: readonly FeatureTables[],
): FrameworkStatus {
  const wanted = new Map([[CORE_SCOPE, CORE_MIGRATIONS]])
  for (const each of features) {
    const scope = featureScope(each)
    if (each.isUsed || records.has(scope)) wanted.set(scope, each.migrations)
  }
  for (const [scope, known] of wanted) assertCompatible(scope, records.get(scope) ?? [], known)
  const scopes = [...new Set([...wanted.keys(), ...featureScopesIn(records)])].map((scope) => {
    const applied = records.get(scope) ?? []
    return { scope, applied, ...compareHistory(applied, wanted.get(scope) ?? []) }
  })
  return {
    applied: scopes.flatMap(({ applied }) => applied.map(fileNameOfRecord)),
    pending: scopes.flatMap(({ scope, pending }) =>
      pending.map((migration) => ({ scope, migration, hasTables: records.has(scope) })),
    ),
    newer: scopes.flatMap(({ newer }) => newer.map(fileNameOfRecord)),
  }
}

/** Compares the database with this release, in a transaction that holds the migration lock. */
export async function readStatus(
  tx: Transaction,
  features: readonly FeatureTables[],
): Promise<FrameworkStatus> {
  const records = await readApplied(tx)
  if (!records.has(CORE_SCOPE)) await assertNoFrameworkTables(tx)
  return compareFramework(records, features)
}

/**
 * Checks that a command can use the existing tables without migrating them.
 *
 * @throws the errors of `compareFramework`.
 */
export async function verifyFrameworkVersion(
  executor: Executor,
  features: readonly FeatureTables[],
): Promise<void> {
  const { pending } = compareFramework(await readAppliedIfAny(executor), features)
  const missing = pending.find(({ hasTables }) => hasTables)
  if (missing === undefined) return
  throw new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
    detail: `the database lacks the migration ${missing.scope}/${fileNameOf(missing.migration)}`,
    fix: 'Run the command from the release that is deployed, or run `holdfast migrate` first.',
  })
}

/**
 * Enforces `breaking-migrations-name-their-minimum` and `breaking-migration-awaits-its-minimum`. Migrations are
 * numbered from 1 without gaps.
 */
function assertCompatible(
  scope: string,
  applied: readonly MigrationRecord[],
  known: readonly Migration[],
): void {
  const breaking = applied.find((each) => neededNumberOf(each) > known.length)
  if (breaking !== undefined) {
    throw new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
      detail: `a newer version has applied ${scope}/${fileNameOf(breaking)}, which removed something that this version uses`,
      fix: 'Use the version of Holdfast that migrated this database, or the minor version before it.',
    })
  }
  const premature = known.find(
    (each) => neededNumberOf(each) > applied.length && neededNumberOf(each) < each.number,
  )
  if (premature === undefined || applied.length === 0) return
  throw new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
    detail: `${scope}/${fileNameOf(premature)} would break the version that last migrated this database`,
  })
}

function featureScopesIn(records: AppliedMigrations): readonly string[] {
  return [...records.keys()].filter((scope) => scope.startsWith(FEATURE_PREFIX))
}

function featureNamesIn(records: AppliedMigrations): ReadonlySet<string> {
  return new Set(featureScopesIn(records).map((scope) => scope.slice(FEATURE_PREFIX.length)))
}

async function assertNoFrameworkTables(tx: Transaction): Promise<void> {
  const { rows } = await tx.query(`select where to_regclass('hf.outbox') is not null`)
  if (rows.length > 0)
    throw incompleteRestoreError('hf.migration is empty, although the tables exist')
}
