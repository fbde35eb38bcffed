/**
 * Lets the same migrations run on Citus and on a database without it.
 */
import { splitScript } from '../../core/db/migrations/sql-script.ts'
import type { Transaction } from '../../core/db/database.ts'
import { hasCitus } from '../../core/db/distribution.ts'

const CITUS_CALL =
  /^select (?:\* from )?(?:pg_catalog \. )?(?:create_distributed_\w+|create_reference_table|alter_distributed_table|undistribute_table|update_distributed_table_colocation|truncate_local_data_after_distributing_table|citus_\w+|run_command_on_\w+) \(/i

/** Citus copies the rows of a table to its shards only in parallel. */
const COPIES_ROWS = /\b(?:create|alter)_distributed_table\b/i

/** After a parallel statement, Citus refuses to create a type, a function or a role in the same transaction. */
const RUN_SEQUENTIALLY = `set local citus.multi_shard_modify_mode = 'sequential'`

/** Without the extension, replaces each statement that selects one of its functions with spaces. */
export async function adaptMigration(tx: Transaction, sql: string): Promise<string> {
  if (await hasCitus(tx)) {
    if (!COPIES_ROWS.test(sql)) await tx.script(RUN_SEQUENTIALLY)
    return sql
  }
  const calls = splitScript(sql).filter(({ code }) => CITUS_CALL.test(code))
  return calls.reduceRight(
    (rest, { start, end, text }) =>
      rest.slice(0, start) + text.replaceAll(/[^\n]/gu, ' ') + rest.slice(end),
    sql,
  )
}
