/**
 * The ID of a group of errors. It is SQL, so that a repair can check a row's group again under its lock.
 */
import type { Database } from '../../db/database.ts'
import { selectRows } from '../search/bounded-reads.ts'

/** Returns the SQL for the ID of the group with a pattern. */
export const groupIdSql = (salt: string, pattern: string): string =>
  `left(encode(sha256(convert_to(${salt} || ${pattern}, 'UTF8')), 'hex'), 16)`

/**
 * Returns a text that all instances agree on and that no route reveals: the microseconds at which some migrations were
 * applied. Without it, a user who may not read an error could test guesses against the ID of its group.
 */
export async function readSalt(database: Database): Promise<string> {
  const [row] = await selectRows<{ salt: string | null }>(
    database,
    () => `
      select string_agg(extract(epoch from applied_at)::text, ' ' order by number) as salt
      from hf.migration
      where scope = 'hf:jobs'
        and number <= 8`,
  )
  return row?.salt ?? ''
}
