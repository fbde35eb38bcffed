/**
 * The migrations that give one kind of work its turns and the functions that claim it.
 */
import { readSql } from '../read-sql.ts'

const TURNS = readSql(new URL('./turns.sql', import.meta.url))
const CLAIM = readSql(new URL('./claim.sql', import.meta.url))
const BACKFILL = readSql(new URL('./backfill.sql', import.meta.url))

/**
 * Returns the SQL of two migrations for a table with `WORK_COLUMNS`. `functions` are the kind's own. They commit with
 * the turns, because the functions of version 0.3 need the tables that those replace.
 */
export function queueSql(
  table: string,
  functions: string,
): Readonly<Record<'claim' | 'backfill', string>> {
  const forTable = (sql: string): string => sql.replaceAll('KIND', table)
  return { claim: forTable(TURNS) + functions + forTable(CLAIM), backfill: forTable(BACKFILL) }
}
