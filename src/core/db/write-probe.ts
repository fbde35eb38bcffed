/**
 * Finds out whether a database can commit a write.
 */
import type { Database } from './database.ts'

/** Unlike a statement that changes no row, it also fails if the disk is full. The row 'beat' is not a lease. */
export const ROW_WRITE = `insert into hf.lease (name, token, holder, expires_at) values ('beat', 0, '', clock_timestamp())
  on conflict (name) do update set expires_at = clock_timestamp()`

/** Resolves to true if a write commits within a second. It never rejects. */
export function canCommit(database: Database): Promise<boolean> {
  return database.query(ROW_WRITE, [], { timeoutMs: 1_000 }).then(
    () => true,
    () => false,
  )
}
