/**
 * Applies pending migrations to a database.
 *
 * Each step takes an advisory lock, rereads the applied migrations, and then applies and records
 * the next file in one transaction. Any number of processes can therefore start at once: the lock
 * serializes them, and each skips the files that another has applied. The lock ends with its
 * transaction, so it works behind a pooler. `migration-steps.ts` applies the files that cannot run
 * in one transaction.
 *
 * Invariants:
 *   migrations-apply-at-most-once: A file is applied at most once, and its row exists if and only if it was applied.
 *   applied-files-are-immutable: An applied file cannot be changed or removed while a later file exists, and no new
 *     file can be inserted before it. For generated files, only the first rule holds.
 *   failed-file-leaves-no-changes: A failed file leaves no changes, unless it runs in steps, which the error then
 *     reports.
 *   migration-settings-are-reset: Session settings that a file changes, as `pg_dump` output does, are reset. They
 *     affect neither the next file nor the next user of the connection.
 *   newer-migrations-are-tolerated: Applied migrations numbered above the newest file belong to a newer release and do
 *     not prevent an older one from starting. Both releases use the same tables during a rolling deploy and after a
 *     rollback.
 *   refused-tables-commit-with-repair: A file that leaves a table which `atomic-commit.ts` refuses commits only
 *     together with a later file that repairs it. The exception is a file that runs in steps, which must commit.
 */
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { findNonAtomicWrites } from '../db/atomic-commit.ts'
import type { Statement } from '../db/connection.ts'
import type { Database, Transaction } from '../db/database.ts'
import { inspectUnrecorded, reinitialize } from '../db/emptied-schema.ts'
import { incompleteRestoreError } from '../db/restore.ts'
import { findMissingTrigger, updateManifest } from '../db/migrations/schema-manifest.ts'
import { qualify } from '../db/framework-schema.ts'
import {
  type FeatureTables,
  fileNameOf,
  type Migration,
  sortMigrations,
} from '../db/migrations/migration.ts'
import { findAdoptable } from '../db/migrations/migration-adoption.ts'
import { MIGRATION_ROLE_FIX, NOT_PERMITTED, sqlStateOf } from '../db/migrations/migration-errors.ts'
import {
  compareHistory,
  fileNameOfRecord,
  type MigrationRecord,
} from '../db/migrations/migration-history.ts'
import { atomicScriptOf } from '../db/migrations/migration-plan.ts'
import { runScript } from '../db/migrations/migration-script.ts'
import {
  type FollowUp,
  forgetProgress,
  isPartlyApplied,
  StepRunner,
  type WithLock,
} from '../db/migrations/migration-steps.ts'
import { assertHidesNoTable, inOwnSchema } from '../db/migrations/own-schema.ts'
import { MIGRATION_TABLE } from './core-migrations.ts'
import { compareFramework } from './framework-migrations.ts'
import { FrameworkUpgrade } from './framework-upgrade.ts'
import { readApplied, readAppliedIfAny, recordApplied } from '../db/migrations/migration-table.ts'

/** Says whether a migration belongs to Holdfast's tables or to the service's. */
export type MigrationScope = 'hf' | 'service'

/** Identifies a migration by its scope and file name. */
export interface MigrationStep {
  readonly scope: MigrationScope
  readonly fileName: string
}

/** Describes the result of `migrate`. */
export interface MigrateResult {
  /** The migrations that this call applied, in order. */
  readonly applied: readonly MigrationStep[]
  /** The migrations that this call recorded without running them, because another tool had. */
  readonly adopted: readonly MigrationStep[]
  /** The migrations that a newer release applied, for which this release has no files. */
  readonly newer: readonly MigrationStep[]
}

/** Lists the applied migrations and those that `migrate` would apply next, in order. */
export interface MigrationStatus {
  readonly applied: readonly MigrationStep[]
  readonly pending: readonly MigrationStep[]
  /** The service's applied migrations that belong to a newer release. */
  readonly newer: readonly MigrationStep[]
}

/** Returns the error for a schema with which the service must not run. */
export type SchemaCheck = (tx: Transaction) => Promise<HoldfastError | undefined>

/** Configures `migrate`. */
export interface MigrateOptions {
  /**
   * The timeout for one transaction in ms, including the wait for other processes.
   *
   * @defaultValue 300,000
   */
  readonly timeoutMs?: number
  /** The last file that the database already contains. It and earlier ones are only recorded. */
  readonly baseline?: string | undefined
  /** The audit entry that commits with the files that are recorded without being run. */
  readonly audit?: Statement | undefined
  /** The features whose tables may be needed, in order. @defaultValue none */
  readonly features?: readonly FeatureTables[]
  /**
   * Names the service and its shard. `refused-tables-commit-with-repair` applies only if it is set, and only on a
   * server.
   */
  readonly subject?: string
  /**
   * Refuses further schemas in the same way. A new database has no earlier release to protect, and a long history may
   * not run in one transaction, so there it judges only the result of all files.
   */
  readonly checkSchema?: SchemaCheck | undefined
  /** True if nobody has chosen the service's schema, so that its tables must not hide others. */
  readonly isSchemaDefault?: boolean
  /** True if an operator has asked for the upgrade (only-operators-skip-versions). @defaultValue false */
  readonly maySkipVersions?: boolean
  /** Called if the schema was emptied, and this call has reinitialized it. */
  readonly onReinitialized?: () => void
}

const TIMEOUT_MS_DEFAULT = 300_000

/** The first key is the bytes of 'hold'. The second differs for each service in a database. */
const LOCK_KEYS = `1752132708, hashtext('hf.migration')`

const LOCK = `select pg_advisory_xact_lock(${LOCK_KEYS})`

/**
 * Checked before the table is created. Otherwise every start would rewrite the table's comments,
 * and a write to the system catalog makes all sessions replan their statements.
 */
const TABLE_EXISTS = `select to_regclass('hf.migration') is not null as exists,
  to_regnamespace(split_part('hf.migration', '.', 1)) is not null as "hasSchema"`

/**
 * Applies the pending migrations, starting with Holdfast's own (`framework-upgrade.ts`).
 *
 * @throws HF_MIGRATION_INVALID if the files conflict with each other or with the applied
 *   migrations.
 * @throws HF_MIGRATION_CHANGED if the contents of an applied file have changed.
 * @throws HF_MIGRATION_INCOMPATIBLE if Holdfast's tables are too old or too new for this version.
 * @throws HF_MIGRATION_FAILED with the file, line and SQLSTATE. Earlier migrations stay applied.
 * @throws HF_DB_RESTORE_INCOMPLETE if the records are missing, and the schema is not merely emptied.
 * @throws HF_CONFIG_INVALID if a foreign table or a Citus table is writable after the last file.
 */
export async function migrate(
  database: Database,
  migrations: readonly Migration[],
  options: MigrateOptions = {},
): Promise<MigrateResult> {
  const { timeoutMs = TIMEOUT_MS_DEFAULT, baseline, audit, features = [], subject } = options
  const withLock: WithLock = async (work) =>
    withMigrationLock(database, timeoutMs, work).catch(explainMissingPrivilege)
  const steps = new StepRunner(database, withLock)
  const available = sortMigrations(migrations)
  const existing = filesUpTo(available, baseline)
  if (await reinitializeIfEmptied(database, timeoutMs).catch(explainMissingPrivilege))
    options.onReinitialized?.()
  // No other process can have an exclusive database open.
  const maySkipVersions = options.maySkipVersions === true || database.exclusive
  const upgrade = new FrameworkUpgrade(database, withLock, timeoutMs)
  const framework = await upgrade.run(features, maySkipVersions)
  if (database.prepareCluster !== undefined) await database.prepareCluster(withLock, available)
  const result: Record<keyof MigrateResult, MigrationStep[]> = {
    applied: toSteps('hf', framework.applied),
    adopted: [],
    newer: toSteps('hf', framework.newer),
  }
  const isChecked = subject !== undefined && database.isServer === true
  const isDistributed = database.prepareCluster !== undefined
  const checkSchema = isChecked ? options.checkSchema : undefined
  const isUpgrade =
    checkSchema !== undefined &&
    (await withLock(async (tx) => (await readApplied(tx)).has('service')))
  const applyUntilAtomic = async (
    tx: Transaction,
    first?: string,
  ): Promise<(Outcome | FollowUp)[]> => {
    const next = await applyNext(tx, { ...options, available, existing, steps })
    if (typeof next === 'function') return [next]
    if (next.kind === 'adopted' && audit !== undefined) tx.beforeCommit(audit)
    let refusal = isChecked ? await findNonAtomicWrites(tx, subject, isDistributed) : undefined
    if (isUpgrade || next.kind === 'newer') refusal ??= await checkSchema?.(tx)
    if (refusal === undefined) return [next]
    if (next.kind !== 'newer')
      return [next, ...(await applyUntilAtomic(tx, first ?? next.files[0]))]
    if (first === undefined) throw refusal
    const detail = `${refusal.detail}. The migrations from ${first} on were rolled back, except for steps that had already committed`
    throw new HoldfastError(refusal.code, { detail, fix: refusal.fix })
  }
  for (;;) {
    for (const outcome of await withLock(applyUntilAtomic)) {
      if (typeof outcome === 'function') {
        await outcome()
        continue
      }
      result[outcome.kind].push(...toSteps('service', outcome.files))
      if (outcome.kind === 'newer') return result
    }
  }
}

/**
 * Returns true if the schema was emptied (`emptied-schema.ts`), and this call has reinitialized it.
 *
 * @throws HF_DB_RESTORE_INCOMPLETE (effect none), also if a schema with rows has lost a trigger.
 */
export async function reinitializeIfEmptied(
  database: Database,
  timeoutMs: number = TIMEOUT_MS_DEFAULT,
): Promise<boolean> {
  if (database.isServer !== true) return false
  return database.transaction({ timeoutMs, lockTimeoutMs: timeoutMs }, async (tx) => {
    await tx.query(LOCK)
    const found = await reinitialize(tx)
    if (found?.state === 'incomplete') throw incompleteRestoreError(found.reason)
    const trigger = await findMissingTrigger(tx)
    if (trigger !== undefined)
      throw incompleteRestoreError(`the trigger ${tx.schema}.${trigger} is missing`)
    return found !== undefined
  })
}

function toSteps(scope: MigrationScope, files: readonly string[]): MigrationStep[] {
  return files.map((fileName) => ({ scope, fileName }))
}

/** Waits for a running migration step, and holds back the next one until the transaction ends. */
export async function excludeMigrations(tx: Transaction): Promise<void> {
  await tx.query(`select count(pg_advisory_xact_lock_shared(${LOCK_KEYS}))`)
}

function filesUpTo(files: readonly Migration[], last: string | undefined): readonly Migration[] {
  if (last === undefined) return []
  const index = files.findIndex((file) =>
    [last, `${last}.sql`, `${last}/migration.sql`].includes(fileNameOf(file)),
  )
  if (index >= 0) return files.slice(0, index + 1)
  throw new HoldfastError('HF_MIGRATION_INVALID', {
    detail: `the baseline '${last}' is not one of the migrations`,
    fix: 'Use a name that `holdfast migrate --dry-run` prints.',
  })
}

/**
 * Returns the applied and pending migrations. It writes nothing, even to an empty database.
 *
 * @throws the same errors as `migrate`, except HF_MIGRATION_FAILED.
 */
export async function migrationStatus(
  database: Database,
  migrations: readonly Migration[],
  features: readonly FeatureTables[] = [],
): Promise<MigrationStatus> {
  const available = sortMigrations(migrations)
  return database.transaction({ timeoutMs: 10_000, readOnly: true }, async (tx) => {
    const found = database.isServer === true ? await inspectUnrecorded(tx) : undefined
    const all =
      found?.state === 'emptied'
        ? Map.groupBy(found.migrations, ({ scope }) => scope)
        : await readAppliedIfAny(tx)
    const framework = compareFramework(all, features)
    const records = all.get('service') ?? []
    const { pending, newer } = compareHistory(records, available)
    const adoptable = await findAdoptable(tx, available, pending)
    return {
      newer: toSteps('service', newer.map(fileNameOfRecord)),
      applied: [
        ...toSteps('hf', framework.applied),
        ...toSteps('service', [...records.map(fileNameOfRecord), ...adoptable.map(fileNameOf)]),
      ],
      pending: [
        ...toSteps(
          'hf',
          framework.pending.map(({ migration }) => fileNameOf(migration)),
        ),
        ...toSteps('service', pending.filter((each) => !adoptable.includes(each)).map(fileNameOf)),
      ],
    }
  })
}

/** Runs `work` in a transaction that holds the migration lock. */
async function withMigrationLock<T>(
  database: Database,
  timeoutMs: number,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  return database.transaction({ timeoutMs, lockTimeoutMs: timeoutMs }, async (tx) => {
    await tx.query(LOCK)
    const { rows } = await tx.query<{ exists: boolean; hasSchema: boolean }>(TABLE_EXISTS)
    if (rows[0]?.exists !== true) {
      // `if not exists` would need the privilege to create schemas even if this one exists.
      const createSchema = rows[0]?.hasSchema === true ? '' : `create schema ${tx.schema};`
      const createTable = qualify(MIGRATION_TABLE, tx.schema)
      await tx.script(`set local client_min_messages = warning; ${createSchema}${createTable}`)
    }
    const result = await work(tx)
    if (database.isServer === true) await updateManifest(tx)
    return result
  })
}

/** Covers the statements around a file, such as the one that creates the table of migrations. */
function explainMissingPrivilege(error: unknown): never {
  if (!isHoldfastError(error, 'HF_DB_STATEMENT_FAILED') || sqlStateOf(error) !== NOT_PERMITTED)
    throw error
  const { detail, data } = error
  throw new HoldfastError('HF_MIGRATION_FAILED', {
    detail,
    data,
    fix: MIGRATION_ROLE_FIX,
    cause: error,
  })
}

interface Work extends Pick<MigrateOptions, 'isSchemaDefault'> {
  readonly available: readonly Migration[]
  /** The files up to the baseline. */
  readonly existing: readonly Migration[]
  readonly steps: StepRunner
}

interface Outcome {
  readonly kind: keyof MigrateResult
  readonly files: readonly string[]
}

/**
 * Applies the service's next pending migration, or one step of it. If there is none, returns those that a
 * newer release applied.
 */
async function applyNext(
  tx: Transaction,
  { available, existing, steps, isSchemaDefault }: Work,
): Promise<Outcome | FollowUp> {
  const records = (await readApplied(tx)).get('service') ?? []
  const { pending, newer } = compareHistory(records, available)
  const [next] = pending
  if (next === undefined) return { kind: 'newer', files: newer.map(fileNameOfRecord) }
  if (isSchemaDefault === true && records.length === 0) await assertHidesNoTable(tx, pending)
  const declared = pending.filter((each) => existing.includes(each))
  const adoptable = declared.length > 0 ? declared : await findAdoptable(tx, available, pending)
  if (adoptable.length > 0) {
    for (const each of adoptable) await forgetProgress(tx, each)
    return record(tx, 'adopted', adoptable)
  }
  if (newer.length > 0 && pending.length === available.length) throw unrelatedFilesError(newer)
  const file = await inOwnSchema(tx, next)
  const script = (await isPartlyApplied(tx, file)) ? undefined : atomicScriptOf(file)
  if (script !== undefined) await runScript(tx, file, script)
  const followUp = script === undefined ? await steps.advance(tx, file) : undefined
  return followUp ?? record(tx, 'applied', [next])
}

async function record(
  tx: Transaction,
  kind: Outcome['kind'],
  migrations: readonly Migration[],
): Promise<Outcome> {
  for (const each of migrations) await recordApplied(tx, 'service', each)
  return { kind, files: migrations.map(fileNameOf) }
}

function unrelatedFilesError(records: readonly MigrationRecord[]): HoldfastError {
  const [first] = records.map(fileNameOfRecord)
  return new HoldfastError('HF_MIGRATION_INVALID', {
    detail: `none of the ${records.length} applied migration(s), such as ${first}, is among the files`,
    fix: 'Check the folder and the database. If you squashed the migrations, run `holdfast migrate --service <name> --baseline <file>` with the squashed file.',
  })
}
