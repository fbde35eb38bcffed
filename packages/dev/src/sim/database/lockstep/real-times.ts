/**
 * Finds the real clock in the data of a private server.
 *
 * Code in C, such as a `moddatetime` trigger or the parser of the value 'now', does not call the virtual
 * functions. Its result differs from the simulated time in the same way in every run, so a failure
 * that it causes would be confirmed.
 */
import type { QueryRunner } from '../execute.ts'

/** Builds a query for each column of times. A simulation that has reached the real time is not checked. */
const CHECKS_SQL = `
  select format('%s.%I', attrelid::regclass, attname) as name,
    format('select from %s where %I between real_pg_postmaster_start_time() and real_clock_timestamp() limit 1',
      attrelid::regclass, attname) as text
  from pg_attribute join pg_class on pg_class.oid = attrelid
  where relkind = 'r' and relpersistence <> 't' and attrelid >= 16384 and not attisdropped
    and atttypid in ('timestamp'::regtype, 'timestamptz'::regtype)
    and (real_clock_timestamp() - clock_timestamp()) not between '-1 day' and '1 day'
  order by 1`

/** Returns a column in which this run has stored the real time, if there is one. */
export function findColumnWithRealTime(run: QueryRunner): string | undefined {
  const hasRows = (text: unknown): boolean => {
    try {
      return run({ text: String(text), params: [] }).rowCount > 0
    } catch {
      // Another session has locked the table.
      return false
    }
  }
  const found = run({ text: CHECKS_SQL, params: [] }).rows.find(({ text }) => hasRows(text))
  return found && String(found['name'])
}
