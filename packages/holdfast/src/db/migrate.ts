/**
 * Applies pending migrations to a database.
 *
 * Each step takes an advisory lock, rereads the applied migrations, and then applies and records
 * the next file in one transaction. Any number of processes can therefore start at once: the lock
 * serializes them, and each skips the files that another has applied.
 *
 * Invariants:
 *   M1. A file is applied at most once, and its row exists if and only if it was applied.
 *   M2. An applied file cannot be changed or removed while a later file exists, and no new file can
 *       be inserted before it.
 *   M3. A failed file leaves no changes, unless it ended the transaction itself, which the error
 *       then reports.
 *   M4. Session settings that a file changes, as `pg_dump` output does, are reset. They affect
 *       neither the next file nor the next user of the connection.
 *   M5. Applied migrations numbered above the newest file belong to a newer release and do not
 *       prevent an older one from starting. Both releases use the same tables during a rolling
 *       deploy and after a rollback.
 */
import { HoldfastError, isHoldfastError } from '../errors/index.ts'
import type { Database, Transaction } from './database.ts'
import { qualify } from './framework-schema.ts'
import {
  type Migration,
  checksumOf,
  fileNameOf,
  sortMigrations,
  invalidMigrationsError,
} from './migration.ts'
import { FRAMEWORK_MIGRATIONS, MIGRATION_TABLE, PRERELEASE_MIGRATION_NAME } from './schema.ts'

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
  /** The migrations that a newer release applied, for which this release has no files. */
  readonly newer: readonly MigrationStep[]
}

/** Lists the applied migrations and those that `migrate` would apply next, in order. */
export interface MigrationStatus {
  readonly applied: readonly MigrationStep[]
  readonly pending: readonly MigrationStep[]
}

/** Configures `migrate`. */
export interface MigrateOptions {
  /**
   * The timeout for one file in ms, including the wait for other processes.
   *
   * @defaultValue 300,000
   */
  readonly timeoutMs?: number
}

const TIMEOUT_MS_DEFAULT = 300_000

/**
 * Maximum time that a migration waits for a table lock. Other queries on the table queue behind it
 * while it waits.
 */
const TABLE_LOCK_MS_MAX = 5_000

/** The first key is the bytes of 'hold'. The second differs for each service in a database. */
const LOCK = `select pg_advisory_xact_lock(1752132708, hashtext('hf.migration'))`

/**
 * Checked before the table is created. Otherwise every start would rewrite the table's comments,
 * and a write to the system catalog makes all sessions replan their statements.
 */
const TABLE_EXISTS = `select to_regclass('hf.migration') is not null as exists,
  to_regnamespace(split_part('hf.migration', '.', 1)) is not null as "hasSchema"`

/**
 * Applies the pending migrations, starting with Holdfast's own.
 *
 * @throws HF_MIGRATION_INVALID if the files conflict with each other or with the applied
 *   migrations.
 * @throws HF_MIGRATION_CHANGED if the contents of an applied file have changed.
 * @throws HF_MIGRATION_FAILED with the file, line and SQLSTATE. Earlier migrations stay applied.
 */
export async function migrate(
  database: Database,
  migrations: readonly Migration[],
  { timeoutMs = TIMEOUT_MS_DEFAULT }: MigrateOptions = {},
): Promise<MigrateResult> {
  const applied: MigrationStep[] = []
  const newer: MigrationStep[] = []
  for (const [scope, available] of groupByScope(migrations)) {
    for (;;) {
      const step = await withMigrationLock(database, timeoutMs, (tx) =>
        applyNext(tx, scope, available),
      )
      if ('newer' in step) {
        newer.push(...step.newer)
        break
      }
      applied.push(step)
    }
  }
  return { applied, newer }
}

/**
 * Returns the applied and pending migrations. It writes nothing, even to an empty database.
 *
 * @throws the same errors as `migrate`, except HF_MIGRATION_FAILED.
 */
export async function migrationStatus(
  database: Database,
  migrations: readonly Migration[],
): Promise<MigrationStatus> {
  const timeoutMs = 10_000
  const statuses = await database.transaction({ timeoutMs, readOnly: true }, async (tx) => {
    const { rows } = await tx.query<{ is: boolean }>(
      "select to_regclass('hf.migration') is not null as is",
    )
    const hasTable = rows[0]?.is === true
    const all = groupByScope(migrations).map(async ([scope, available]) => {
      const records = hasTable ? await readApplied(tx, scope) : []
      return { scope, records, pending: findPending(records, available) }
    })
    return Promise.all(all)
  })
  return {
    applied: statuses.flatMap(({ scope, records }) => records.map((each) => toStep(scope, each))),
    pending: statuses.flatMap(({ scope, pending }) => pending.map((each) => toStep(scope, each))),
  }
}

function toStep(scope: MigrationScope, each: Pick<Migration, 'number' | 'name'>): MigrationStep {
  return { scope, fileName: fileNameOf(each) }
}

/** One row of hf.migration. */
interface MigrationRecord {
  readonly number: number
  readonly name: string
  readonly checksum: string
}

function groupByScope(migrations: readonly Migration[]): [MigrationScope, Migration[]][] {
  return [
    ['hf', sortMigrations(FRAMEWORK_MIGRATIONS)],
    ['service', sortMigrations(migrations)],
  ]
}

/** `reset all` does not reset the session user or the role. */
const RESET = 'reset session authorization; reset role; reset all'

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
    return work(tx)
  })
}

/**
 * Applies and returns the next pending migration. If there is none, returns those that a newer
 * release applied.
 */
async function applyNext(
  tx: Transaction,
  scope: MigrationScope,
  available: readonly Migration[],
): Promise<MigrationStep | Pick<MigrateResult, 'newer'>> {
  const records = await readApplied(tx, scope)
  const next = findPending(records, available)[0]
  if (next === undefined) {
    const newer = records.filter((each) => isNewer(each, available))
    return { newer: newer.map((each) => toStep(scope, each)) }
  }
  await apply(tx, scope === 'hf' ? { ...next, sql: qualify(next.sql, tx.schema) } : next)
  await tx.query(
    'insert into hf.migration (scope, number, name, checksum) values ($1, $2, $3, $4)',
    [scope, next.number, next.name, checksumOf(next)],
  )
  return toStep(scope, next)
}

async function readApplied(tx: Transaction, scope: MigrationScope): Promise<MigrationRecord[]> {
  const { rows } = await tx.query<MigrationRecord>(
    'select number, name, checksum from hf.migration where scope = $1 order by number',
    [scope],
  )
  if (scope === 'hf' && rows[0]?.name === PRERELEASE_MIGRATION_NAME) throw prereleaseSchemaError()
  return rows
}

/** Returns true if a newer release applied the migration. `available` must be sorted. */
function isNewer({ number }: MigrationRecord, available: readonly Migration[]): boolean {
  return number > (available.at(-1)?.number ?? 0)
}

/**
 * Validates the files against the applied migrations and returns the pending ones, in order.
 * Performs no I/O.
 */
function findPending(
  records: readonly MigrationRecord[],
  available: readonly Migration[],
): readonly Migration[] {
  const newest = records.at(-1)?.number ?? 0
  for (const record of records) {
    if (isNewer(record, available)) break
    const file = available.find(({ number }) => number === record.number)
    if (file === undefined) {
      throw invalidMigrationsError(
        `${fileNameOf(record)} was applied to this database, but the file is missing`,
      )
    }
    if (checksumOf(file) !== record.checksum) throw checksumMismatchError(file, record)
  }
  const pending = available.filter(({ number }) => !records.some((each) => each.number === number))
  const outOfOrder = pending.find(({ number }) => number < newest)
  if (outOfOrder !== undefined) {
    throw invalidMigrationsError(
      `${fileNameOf(outOfOrder)} is out of order: migration ${newest} is already applied`,
    )
  }
  return pending
}

async function apply(tx: Transaction, migration: Migration): Promise<void> {
  const transactionId = 'select pg_current_xact_id()::text as id'
  const before = await tx.query<{ id: string }>(transactionId)
  await tx.script(`set local lock_timeout = ${TABLE_LOCK_MS_MAX}`)
  try {
    await tx.script(migration.sql)
  } catch (error) {
    throw isHoldfastError(error, 'HF_DB_UNREACHABLE')
      ? error
      : migrationFailedError(migration, error)
  }
  const after = await tx.query<{ id: string }>(transactionId)
  if (before.rows[0]?.id !== after.rows[0]?.id) throw transactionEndedError(migration)
  await tx.script(RESET)
}

function prereleaseSchemaError(): HoldfastError {
  return new HoldfastError('HF_MIGRATION_CHANGED', {
    detail:
      'The tables in schema hf were created by a pre-release version of Holdfast and cannot be upgraded.',
    fix: 'For a development database, delete the .holdfast directory and start again. On a PostgreSQL server, drop and recreate the database. Both delete all of its data.',
  })
}

function checksumMismatchError(file: Migration, record: MigrationRecord): HoldfastError {
  const [appliedChecksum, currentChecksum] = [record.checksum, checksumOf(file)].map((checksum) =>
    checksum.slice(0, 12),
  )
  return new HoldfastError('HF_MIGRATION_CHANGED', {
    detail: `${fileNameOf(file)} was applied with checksum ${appliedChecksum}…, but its checksum is now ${currentChecksum}…`,
  })
}

function migrationFailedError(migration: Migration, error: unknown): HoldfastError {
  const cause = isHoldfastError(error) ? error.cause : error
  const { message, code, position } = parseServerError(cause)
  const line = position === undefined ? '' : `, line ${lineAt(migration.sql, position)}`
  const sqlState = code === undefined ? '' : ` (SQLSTATE ${code})`
  const description = message ?? (error instanceof Error ? error.message : String(error))
  return new HoldfastError('HF_MIGRATION_FAILED', {
    detail: `${fileNameOf(migration)}${line}: ${description}${sqlState}`,
    data: { file: fileNameOf(migration), sqlState: code ?? null },
    cause: error,
  })
}

/**
 * Extracts the server's message, SQLSTATE and position. The message is safe to show: a migration
 * has no parameters, so it reveals nothing that is not already in the file.
 */
function parseServerError(cause: unknown): { message?: string; code?: string; position?: number } {
  if (!(cause instanceof Error)) return {}
  const code: unknown = Reflect.get(cause, 'code')
  const position = Number(Reflect.get(cause, 'position'))
  return {
    message: cause.message,
    ...(typeof code === 'string' ? { code } : {}),
    ...(position >= 1 ? { position } : {}),
  }
}

/**
 * Converts an error position to a line number. PostgreSQL counts characters from 1, not UTF-16 code
 * units.
 */
function lineAt(text: string, position: number): number {
  return (
    Array.from(text)
      .slice(0, position - 1)
      .filter((each) => each === '\n').length + 1
  )
}

function transactionEndedError(migration: Migration): HoldfastError {
  return new HoldfastError('HF_MIGRATION_FAILED', {
    detail: `${fileNameOf(migration)} ends its transaction with COMMIT or ROLLBACK`,
    effect: 'unknown',
    fix: 'Remove BEGIN, COMMIT and ROLLBACK from the file, and manually revert any changes that it committed.',
  })
}
