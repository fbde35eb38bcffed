/**
 * Builds the migrations that convert the rows of earlier versions, so that no other code has to know their format.
 *
 * One scan lists the rows of a table, without locking any. They are then changed in small transactions. A row of any
 * bucket is converted, because a migration aborts a shard move that has not copied everything yet.
 *
 * Invariants:
 *   conversion-misses-no-row: The list has primary keys and comes from one snapshot, so it also covers rows that are
 *     locked, or that an update moves within the table.
 *   conversion-blocks-no-writes: A transaction locks at most `BATCH_ROWS` rows, and holds none of them while it scans
 *     the table or waits for a row.
 *   conversion-can-be-repeated: A statement checks its condition again, so an interrupted migration starts over.
 *
 * Rejected: ranges of blocks, in which a concurrent update can move a row behind the scan.
 *
 * The result is part of released migrations, so its text must not change.
 */
import { NO_TRANSACTION } from './migration-plan.ts'

/** One change to the rows of a table. */
interface Conversion {
  /** The SQL condition for a row that needs the change. Use only columns that the migration can rely on. */
  readonly where: string
  /** The statement without its `where` clause, such as `update hf.job set …`. */
  readonly statement: string
}

/** The conversions of one table, which need not exist. */
export interface TableConversions {
  readonly table: string
  readonly primaryKey: readonly string[]
  readonly conversions: readonly Conversion[]
}

const BATCH_ROWS = 100

/** Returns the SQL of a migration that converts the tables in their order. */
export function convertRowsSql(tables: readonly TableConversions[]): string {
  return [NO_TRANSACTION, ...tables.map(convertTableSql)].join('\n')
}

function convertTableSql({ table, primaryKey, conversions }: TableConversions): string {
  const isListedRow = primaryKey.map((column) => `${column} = listed.${column}`).join(' and ')
  const statements = conversions.map(
    ({ statement, where }) => `${statement} where ${isListedRow} and (${where});`,
  )
  return `
do $convert$
declare
  listed record;
  done bigint := 0;
begin
  -- A new table is part of a transaction that must not end here.
  if coalesce(pg_relation_size(to_regclass('${table}')), 0) = 0 then
    return;
  end if;
  commit;
  set transaction isolation level read committed;

  for listed in
    select ${primaryKey.join(', ')}
    from ${table}
    where ${conversions.map(({ where }) => `(${where})`).join(' or ')}
  loop
    -- The first commit completes the scan, and stores its result.
    if done % ${BATCH_ROWS} = 0 then
      commit and chain;
    end if;
    perform from ${table} where ${isListedRow} for update skip locked;
    if not found then
      commit and chain;
    end if;
    ${statements.join('\n    ')}
    done := done + 1;
  end loop;
end $convert$;`
}
