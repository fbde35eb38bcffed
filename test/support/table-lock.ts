/** Blocks every statement on a table, as a migration does. */
import type { Database } from '../../src/core/db/database.ts'

/** Holds the lock until `during` has finished. */
export async function withTableLock(
  db: Database,
  table: string,
  during: () => Promise<unknown>,
): Promise<void> {
  await db.transaction({ timeoutMs: 120_000, lockTimeoutMs: 30_000 }, async (tx) => {
    await tx.query(`lock table ${table} in access exclusive mode`)
    await during()
  })
}
