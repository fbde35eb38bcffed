/**
 * Runs SQL from a migration file in an open transaction (failed-file-leaves-no-changes and migration-settings-are-reset
 * in `migrate.ts`).
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Transaction } from '../database.ts'
import { fileNameOf, type Migration } from './migration.ts'
import { migrationFailedError } from './migration-errors.ts'
import { RESUME_SETTING, type Step } from './migration-plan.ts'

/**
 * Returns the script that limits how long `sql` waits for a table lock. Other queries on the table
 * queue behind it while it waits.
 */
export type LockPolicy = (sql: string) => string

/** The `LockPolicy` of a service's migrations. */
export function limitLockWait(): string {
  return 'set local lock_timeout = 5000'
}

/** `reset all` does not reset the session user or the role. */
const RESET = 'reset session authorization; reset role; reset all'

const SELECT_STATE = `select pg_current_xact_id()::text as id, current_setting('${RESUME_SETTING}', true) as position`

/**
 * Runs the script of a whole file, or one step. Returns the position that it has left in `RESUME_SETTING`, if any.
 *
 * @throws HF_MIGRATION_FAILED
 */
export async function runScript(
  tx: Transaction,
  migration: Migration,
  part: string | Step,
  lockPolicy: LockPolicy = limitLockWait,
): Promise<string | undefined> {
  const [sql, step] = typeof part === 'string' ? [part, undefined] : [part.sql, part]
  const before = await tx.query<{ id: string; position: string | null }>(SELECT_STATE)
  await tx.script(lockPolicy(sql))
  try {
    const { distribution } = migration
    await tx.script(distribution === undefined ? sql : await distribution.adaptMigration(tx, sql))
  } catch (error) {
    throw migrationFailedError(migration, error, step)
  }
  const after = await tx.query<{ id: string; position: string | null }>(SELECT_STATE)
  if (before.rows[0]?.id !== after.rows[0]?.id) throw transactionEndedError(migration)
  await tx.script(RESET)
  return after.rows[0]?.position || undefined
}

function transactionEndedError(migration: Migration): HoldfastError {
  return new HoldfastError('HF_MIGRATION_FAILED', {
    detail: `${fileNameOf(migration)} ends its transaction with COMMIT or ROLLBACK`,
    effect: 'unknown',
    fix: 'Remove BEGIN, COMMIT and ROLLBACK from the file, and manually revert any changes that it committed.',
  })
}
