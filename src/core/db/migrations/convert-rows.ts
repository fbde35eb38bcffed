/**
 * Builds the migrations that convert the rows of earlier versions, so that no other code has to know their format.
 *
 * Each table is one step, which walks the primary key in short transactions and asks to be resumed until it has reached
 * the end (`RESUME_SETTING`). A row of any bucket is converted, because a migration aborts a shard move that has not
 * copied everything yet.
 *
 * Invariants:
 *   conversion-misses-no-row: A row keeps its place in the primary key when it is updated, and a locked row is not
 *     skipped. The batch fails instead, and is repeated.
 *   conversion-blocks-no-writes: A transaction changes at most `BATCH.changedRows` rows, and waits for a row no longer
 *     than any migration waits for a table (migration-lock-wait-is-bounded).
 *   conversion-keeps-its-progress: The position commits with each batch, so any process can continue from there.
 *
 * Rejected: ranges of blocks, in which a concurrent update can move a row behind the scan. Also one statement with
 * commits inside it, which a pooler or a role's timeout can stop every time.
 *
 * The result is part of released migrations, so its text must not change.
 */
import { NO_TRANSACTION, RESUME_SETTING } from './migration-plan.ts'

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

/** A batch ends at the first of these limits. */
const BATCH = { changedRows: 100, readRows: 10_000, ms: 200 }

/** The first of the core's migrations that version 0.3 did not have. */
export const FIRST_MIGRATION_OF_0_4 = 6

/**
 * Returns the SQL of a migration that converts the tables in their order. It reads no table if the database was created
 * with the core's migration `firstCurrent`, which the versions that wrote the old rows did not have.
 */
export function convertRowsSql(firstCurrent: number, tables: readonly TableConversions[]): string {
  const isCurrent = wasCreatedWithSql(firstCurrent)
  return [NO_TRANSACTION, ...tables.map((table) => convertTableSql(table, isCurrent))].join('\n')
}

/**
 * True if a migration has committed together with the one before it (first-tables-commit-together). A restored dump
 * has one `xmin` in all rows, so their times must agree too.
 */
const wasCreatedWithSql = (number: number): string => `(
    select count(*) = 2
      and count(distinct xmin::text) = 1
      and max(applied_at) - min(applied_at) < interval '1 second'
    from hf.migration
    where scope = 'hf'
      and number in (${number - 1}, ${number}))`

function convertTableSql(
  { table, primaryKey, conversions }: TableConversions,
  isCurrent: string,
): string {
  const keyOf = (row: string): string => primaryKey.map((column) => row + column).join(', ')
  const statements = conversions.map(
    ({ statement, where }) =>
      `${statement} where (${keyOf('')}) = (${keyOf('listed.')}) and (${where});`,
  )
  return `
do $convert$
declare
  resumed jsonb := nullif(current_setting('${RESUME_SETTING}', true), '');
  ends_at timestamptz := clock_timestamp() + interval '${BATCH.ms} ms';
  previous record;
  listed record;
  read_rows int := 0;
  changed_rows int := 0;
begin
  perform set_config('${RESUME_SETTING}', '', true);
  if to_regclass('${table}') is null or ${isCurrent} then
    return;
  end if;
  previous := jsonb_populate_record(null::${table}, coalesce(resumed, '{}'));
  -- A sort would read all remaining rows for each batch.
  set local enable_sort = off;
  set local jit = off;

  for listed in
    select ${keyOf('')}, ${conversions.map(({ where }) => `(${where})`).join(' or ')} as is_old
    from ${table}
    where resumed is null or (${keyOf('')}) > (${keyOf('previous.')})
    order by ${keyOf('')}
    limit ${BATCH.readRows}
  loop
    read_rows := read_rows + 1;
    if listed.is_old then
      ${statements.join('\n      ')}
      changed_rows := changed_rows + 1;
    end if;
    if read_rows = ${BATCH.readRows} or changed_rows = ${BATCH.changedRows} or clock_timestamp() > ends_at then
      perform set_config('${RESUME_SETTING}', to_jsonb(listed)::text, true);
      return;
    end if;
  end loop;
end $convert$;`
}
