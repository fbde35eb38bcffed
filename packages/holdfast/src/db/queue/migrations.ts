/**
 * The migrations that give one kind of work its turns and the functions that claim it.
 */
import { readSql } from '../read-sql.ts'

const TURNS = readSql(new URL('./turns.sql', import.meta.url))
const CLAIM = readSql(new URL('./claim.sql', import.meta.url))
const BACKFILL = readSql(new URL('./backfill.sql', import.meta.url))

/** Returns the SQL of the three migrations, in their order, for a table with `WORK_COLUMNS`. */
export function queueSql(table: string): Readonly<Record<'turns' | 'claim' | 'backfill', string>> {
  const forTable = (sql: string): string => sql.replaceAll('KIND', table)
  return { turns: forTable(TURNS), claim: forTable(CLAIM), backfill: forTable(BACKFILL) }
}
