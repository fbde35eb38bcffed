/**
 * What is asked of the outbox, by its index, whatever the server believes to know of it.
 *
 * Intuition: an outbox is empty nearly always, and full on the day on which it counts. The server plans by
 * what it counted last. So in the first minute of a backlog, and wherever a plan is kept, it would fetch and sort all
 * that waits to find the first of it: 10.8 s for five million events, where the index takes 0.3 ms.
 *
 * Invariants:
 *   I1. No statement of the relay reads more of a backlog than it gives back or counts.
 *
 * Only for transactions of the framework's own: in a user's, the settings would hold for what he asks next.
 */
import type { Rows } from '../model/index.ts'
import type { Database, Statement } from '../db/index.ts'

/** Runs statements in one round trip; `timeoutMs` as for `Database.query`. */
export async function byIndex(
  database: Database,
  statements: readonly Statement[],
  options?: { readonly timeoutMs?: number },
): Promise<readonly Rows<unknown>[]> {
  const [, ...answers] = await database.queryAll([SETTINGS, ...statements], options)
  return answers
}

/**
 * Nor is such a plan worth compiling: of a million waiting rows the server expects to read a part, and compiles for
 * 60 ms what runs for 30. And nobody waits for the disk: what was taken out and comes back after a crash of the server
 * is sent again, and swallowed by the inbox.
 */
const SETTINGS: Statement = {
  text: `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('plan_cache_mode', 'force_generic_plan', true), set_config('jit', 'off', true),
    set_config('synchronous_commit', 'off', true)`,
  params: [],
  isPlannedOnce: true,
  isSetting: true,
}
