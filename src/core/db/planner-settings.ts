/**
 * Runs the statements of workers with planner settings that leave only their intended index scans.
 *
 * A table of pending work is almost always empty, so its statistics are wrong exactly when a backlog
 * builds up. In the first minute of a backlog, or with a cached plan, PostgreSQL would read and sort
 * every pending row to find the first one. For five million events that takes 10.8 s, compared with
 * 0.3 ms for an index scan.
 *
 * Invariants:
 *   relay-reads-ignore-backlog-size: A relay statement reads no more of a backlog than it returns or counts.
 *   job-reads-ignore-table-size: The rows that a statement of the job worker reads do not depend on how many jobs are
 *     scheduled, finished or ready.
 *
 * Use these settings only in Holdfast's own transactions. In a caller-managed transaction they
 * would also apply to the caller's later statements and to its commit.
 */
import type { Rows } from '../model/executor.ts'
import type { Executor, Statement } from './connection.ts'
import type { Database, StatementOptions } from './database.ts'

/**
 * Runs statements in one round trip, with index scans forced and synchronous commit off. Use it
 * only for reads and for writes that are safe to lose. `timeoutMs` is the same as in
 * `Database.query`.
 */
export async function queryWithRelaySettings(
  database: Database,
  statements: readonly Statement[],
  options?: { readonly timeoutMs?: number },
): Promise<readonly Rows<unknown>[]> {
  const [, ...results] = await database.queryAll([RELAY_SETTINGS, ...statements], {
    ...options,
    isLosable: true,
  })
  return results
}

/**
 * JIT is off because, with a million pending rows, PostgreSQL would spend 60 ms compiling a query
 * that runs in 30 ms. Synchronous commit is off because losing a delete in a server crash is
 * harmless: the message is sent again and the inbox deduplicates it.
 */
const RELAY_SETTINGS: Statement = {
  text: `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
    set_config('synchronous_commit', 'off', true)`,
  params: [],
  isPlannedOnce: true,
  isSetting: true,
}

/** JIT is off because a disabled sort that cannot be avoided has a cost that would trigger it. */
const INDEX_SETTINGS: Statement = {
  text: `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true),
    set_config('enable_sort', 'off', true), set_config('jit', 'off', true),
    set_config('plan_cache_mode', 'force_generic_plan', true)`,
  params: [],
  isPlannedOnce: true,
  isSetting: true,
}

/** Runs a statement that commits synchronously. Never pass a transaction in which a handler runs. */
export async function queryByIndex<Row>(
  target: Pick<Database, 'queryAll'>,
  statement: Statement,
): Promise<Rows<Row>> {
  const [, result] = await target.queryAll([INDEX_SETTINGS, statement])
  // The caller wrote the statement and specifies its row type.
  return result as Rows<Row>
}

/** Like `queryByIndex`, in a transaction that Holdfast has opened for this statement alone. */
export async function queryByIndexIn<Row>(
  transaction: Executor,
  { text, params }: Statement,
): Promise<Rows<Row>> {
  await transaction.query(INDEX_SETTINGS.text)
  return transaction.query(text, params)
}

/** Like `queryByIndex`, for several statements in one round trip. Without `options`, they are one transaction. */
export async function queryAllByIndex(
  target: Pick<Database, 'queryAll'>,
  statements: readonly Statement[],
  options: StatementOptions = { isAtomic: true },
): Promise<readonly Rows<unknown>[]> {
  return (await target.queryAll([INDEX_SETTINGS, ...statements], options)).slice(1)
}
