/**
 * The migrations that give one kind of work its turns and the functions that claim it.
 *
 * The build replaces each `readFileSync` of a `.sql` file by the file's text, so the package reads no files.
 */
import { readFileSync } from 'node:fs'

const TURNS = readFileSync(new URL('./turns.sql', import.meta.url), 'utf8')
const CLAIM = readFileSync(new URL('./claim.sql', import.meta.url), 'utf8')
const BACKFILL = readFileSync(new URL('./backfill.sql', import.meta.url), 'utf8')

/** Returns the SQL of the three migrations, in their order, for a table with `WORK_COLUMNS`. */
export function queueSql(table: string): Readonly<Record<'turns' | 'claim' | 'backfill', string>> {
  const forTable = (sql: string): string => sql.replaceAll('KIND', table)
  return { turns: forTable(TURNS), claim: forTable(CLAIM), backfill: forTable(BACKFILL) }
}
