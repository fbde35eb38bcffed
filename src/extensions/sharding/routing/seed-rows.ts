/**
 * Recognizes the rows that migrations have inserted into sharded tables.
 *
 * Migrations run on every shard, so each has such a seed row, although only the copy of its bucket's
 * owner counts. The other copies neither keep a new shard from joining nor a bucket from arriving.
 */
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { Database, Transaction } from '../../../core/db/database.ts'

/**
 * Returns the condition that a row was last written by the transaction of a migration. A transaction
 * that recorded several migrations is not one: a restore can write them together with all other rows.
 */
export function isSeedRow({ schema }: Transaction): string {
  return `xmin = any(array(select applied.xmin from ${schema}.migration as applied
    group by applied.xmin having count(*) = 1))`
}

/** True if the tables have no other rows. False if the role cannot read all rows. */
export async function hasOnlySeedRows(
  database: Database,
  tables: readonly string[],
): Promise<boolean> {
  try {
    return await database.transaction({ timeoutMs: 30_000, readOnly: true }, async (tx) => {
      // A policy then raises an error instead of hiding rows.
      await tx.query(`select set_config('row_security', 'off', true)`)
      for (const table of tables) {
        const select = `select 1 from ${table} where not ${isSeedRow(tx)} limit 1`
        if ((await tx.application.query(select)).rows.length > 0) return false
      }
      return true
    })
  } catch (error) {
    if (isHoldfastError(error, 'HF_DB_STATEMENT_FAILED')) return false
    throw error
  }
}
