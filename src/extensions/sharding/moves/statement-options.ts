/**
 * Helpers for the mover's statements.
 */
import type { Database, Transaction, TransactionOptions } from '../../../core/db/database.ts'
import { SKIP_FENCE_SETTING } from '../routing/row-fence.ts'

/** The time limit of a statement whose duration does not depend on the amount of data. */
export const SHORT: TransactionOptions = { timeoutMs: 15_000 }

/** The time limit of a statement that reads a whole table. */
export const SCAN_TIMEOUT_MS: number = 6 * 3_600_000

/** The options of a transaction that reads whole tables. */
export const SCAN: TransactionOptions = { timeoutMs: SCAN_TIMEOUT_MS, readOnly: true }

/** Quotes a string for a statement that cannot have parameters. */
export function literal(text: string): string {
  return `E'${text.replaceAll('\\', '\\\\').replaceAll("'", "''")}'`
}

/**
 * Makes the text form of every value exact and the same on all servers. With `row_security` off, a
 * policy raises an error instead of hiding rows.
 */
export async function pinSettings(tx: Transaction): Promise<void> {
  await tx.query(`select set_config(name, value, true) from (values
    ('datestyle', 'ISO, MDY'), ('intervalstyle', 'postgres'), ('timezone', 'UTC'),
    ('extra_float_digits', '3'), ('bytea_output', 'hex'), ('lc_monetary', 'C'),
    ('xmloption', 'content'), ('array_nulls', 'on'), ('row_security', 'off')) as pinned(name, value)`)
}

/** Resolves names as the workers of logical replication do. */
export async function clearSearchPath(tx: Transaction): Promise<void> {
  await tx.query(`select set_config('search_path', '', true)`)
}

/** True if a role that is not a superuser may turn off triggers and foreign key checks for a transaction. */
export async function hasGrantToSkipTriggers(tx: Transaction): Promise<boolean> {
  const holds = async (condition: string): Promise<boolean> =>
    (await tx.query(`select where ${condition}`)).rows.length > 0
  // PostgreSQL 14 has no privileges on parameters, and rejects a statement that names the function.
  return (
    (await holds(`current_setting('server_version_num')::int >= 150000`)) &&
    holds(`has_parameter_privilege('session_replication_role', 'set')`)
  )
}

/**
 * Turns off the row fence. It also turns off triggers and foreign key checks if the role may. Otherwise the preflight
 * has found that they can stay on.
 */
export async function skipTriggers(tx: Transaction): Promise<void> {
  await tx.query(`select set_config('${SKIP_FENCE_SETTING}', 'on', true)`)
  return setReplicationRole(tx, 'replica')
}

/** Turns triggers and foreign key checks on again. */
export function resumeTriggers(tx: Transaction): Promise<void> {
  return setReplicationRole(tx, 'origin')
}

async function setReplicationRole(tx: Transaction, value: 'replica' | 'origin'): Promise<void> {
  const set = `select set_config('session_replication_role', '${value}', true)`
  const { rows } = await tx.query(`${set} where current_setting('is_superuser') = 'on'`)
  if (rows.length === 0 && (await hasGrantToSkipTriggers(tx))) await tx.query(set)
}

/**
 * Tells consumers of logical decoding that a transaction only copies or deletes moved rows. Call it
 * before the first change. A replication origin would need privileges that `'held'` does not.
 */
export async function markAsMove(tx: Transaction, moveId: string): Promise<void> {
  await tx.query(`select pg_logical_emit_message(true, 'holdfast.move', $1::text)::text`, [moveId])
}

/**
 * Runs `work` with a transaction in which it only reads or locks, and unlike
 * `Database.transaction` lets it use other databases meanwhile. `work` runs once.
 */
export async function whileOpen<T>(
  database: Database,
  options: TransactionOptions,
  work: (tx: Transaction) => Promise<T>,
): Promise<T> {
  const opened = Promise.withResolvers<Transaction>()
  const finished = Promise.withResolvers<void>()
  const ended = database
    .transaction(options, async (tx) => {
      opened.resolve(tx)
      await finished.promise
    })
    // A later failure also fails the statements of `work`, which reports it.
    .catch(opened.reject)
  try {
    return await work(await opened.promise)
  } finally {
    finished.resolve()
    await ended
  }
}
