/**
 * Runs the worker's statements with planner settings that leave only their intended index scans.
 *
 * Almost no saga is ready or claimed when the table is analyzed, so its statistics are wrong exactly
 * when a backlog builds up. A plan that was cached while the table was empty has the same problem.
 * Unlike the outbox's settings, these keep commits synchronous.
 *
 * Invariants:
 *   Q1. The rows that a statement reads do not depend on how many sagas are sleeping, finished or
 *       ready.
 */
import type { Database, Statement } from '../db/index.ts'
import type { Rows } from '../model/index.ts'

/** JIT is off because a disabled sort that cannot be avoided has a cost that would trigger it. */
const SETTINGS: Statement = {
  text: `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('enable_hashjoin', 'off', true), set_config('enable_mergejoin', 'off', true),
    set_config('enable_sort', 'off', true), set_config('jit', 'off', true),
    set_config('plan_cache_mode', 'force_generic_plan', true)`,
  params: [],
  isPlannedOnce: true,
  isSetting: true,
}

/** Runs a statement with the settings. Never pass a transaction in which a handler runs. */
export async function queryByIndex<Row>(
  target: Pick<Database, 'queryAll'>,
  statement: Statement,
): Promise<Rows<Row>> {
  const [, result] = await target.queryAll([SETTINGS, statement])
  // The caller wrote the statement and specifies its row type.
  return result as Rows<Row>
}
