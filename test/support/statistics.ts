/** Makes the reads of a database's single connection visible in the `pg_stat_*` views. */
import type { Database } from '../../src/core/db/database.ts'

// PostgreSQL 14 cannot be asked to flush. A session reports to the collector after a statement, at most every 500 ms.
const FLUSH = `do $$ begin
  perform pg_stat_force_next_flush();
exception when undefined_function then
  perform pg_sleep(0.51);
end $$`

/** Waits until PostgreSQL 14 shows the counters that sessions have reported. Later versions show them at once. */
export const AWAIT_COLLECTOR = `do $$ begin
  while pg_stat_get_snapshot_timestamp() < now() loop
    perform pg_sleep(0.01), pg_stat_clear_snapshot();
  end loop;
end $$`

/** Takes half a second on PostgreSQL 14. */
export async function flushStatistics(database: Database): Promise<void> {
  for (const text of [FLUSH, AWAIT_COLLECTOR]) await database.query(text, [], { timeoutMs: 30_000 })
}
