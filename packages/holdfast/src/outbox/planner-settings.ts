/**
 * Runs outbox statements with planner settings that force index scans, and with synchronous commit
 * turned off. A write made this way can be lost if the database server crashes.
 *
 * An outbox is almost always empty, so its statistics are wrong exactly when a backlog builds up.
 * In the first minute of a backlog, or with a cached plan, PostgreSQL would read and sort every
 * pending row to find the first one. For five million events that takes 10.8 s, compared with 0.3
 * ms for an index scan.
 *
 * Invariants:
 *   I1. A relay statement reads no more of a backlog than it returns or counts.
 *
 * Use these settings only in Holdfast's own transactions. In a caller-managed transaction they
 * would also apply to the caller's later statements and to its commit.
 */
import type { Rows } from '../model/index.ts'
import type { Database, Statement } from '../db/index.ts'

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
  const [, ...results] = await database.queryAll([SETTINGS, ...statements], {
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
const SETTINGS: Statement = {
  text: `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
    set_config('synchronous_commit', 'off', true)`,
  params: [],
  isPlannedOnce: true,
  isSetting: true,
}
