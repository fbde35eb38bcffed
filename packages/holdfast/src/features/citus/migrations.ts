/**
 * Lets the migrations of a distributed service run on a database without Citus.
 */
import { splitScript, type Transaction } from '../../db/index.ts'
import { HAS_CITUS } from './install.ts'

const CITUS_CALL =
  /^select (?:\* from )?(?:pg_catalog \. )?(?:create_distributed_\w+|create_reference_table|alter_distributed_table|undistribute_table|update_distributed_table_colocation|truncate_local_data_after_distributing_table|citus_\w+|run_command_on_\w+) \(/i

/** Without the extension, replaces each statement that selects one of its functions with spaces. */
export async function skipCitusCalls(tx: Transaction, sql: string): Promise<string> {
  const calls = splitScript(sql).filter(({ code }) => CITUS_CALL.test(code))
  if (calls.length === 0 || (await tx.query(`select where ${HAS_CITUS}`)).rows.length > 0)
    return sql
  return calls.reduceRight(
    (rest, { start, end, text }) =>
      rest.slice(0, start) + text.replaceAll(/[^\n]/gu, ' ') + rest.slice(end),
    sql,
  )
}
