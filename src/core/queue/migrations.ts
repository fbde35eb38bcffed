/**
 * The migrations that give one kind of work its turns and the functions that claim it.
 */
import { readSql } from '../db/read-sql.ts'
import { IS_COPY_CHECKED } from '../db/tables/copies.ts'

const TURNS = readSql(new URL('./turns.sql', import.meta.url))
const CLAIM = readSql(new URL('./claim.sql', import.meta.url)).replace(
  'IS_COPY_CHECKED',
  IS_COPY_CHECKED,
)
const LANE = readSql(new URL('./lane.sql', import.meta.url))
const TRIGGERS = readSql(new URL('./triggers.sql', import.meta.url))
const BACKFILL = readSql(new URL('./backfill.sql', import.meta.url))

/** It commits with the functions, because those construct rows of the table. */
const TURN_UNTIL = `
alter table hf.KIND_turn add column until_at timestamptz not null default 'infinity';
comment on column hf.KIND_turn.until_at is 'Where the scan of the items ends. Finite if it leads only to skipped items';
`

/**
 * Replaces `BYTES_OF(column)` by about the size of the column's text. A large value is not read, and counts as 1 MiB.
 * A function that takes any type would not be inlined, because it needs a search path.
 */
const expandBytesOf = (sql: string): string =>
  sql.replaceAll(
    /BYTES_OF\((.+?)\)/g,
    `case
      when $1 is null then 0
      when pg_column_compression($1) is null then pg_column_size($1)
      when pg_column_size($1) <= 16384 then octet_length($1::text)
      else 1048576
    end`,
  )

/** Returns a copy of `lane.sql` for the items that meet `isReady`, which is the condition of their index. */
export function laneSql(name: string, isReady: string): string {
  const isInLane = `${isReady}
    and (name, account, hf.rank_of(crashes, priority), key) = (request.name, turn.account, turn.rank, turn.key)
    and version = turn.version
    and (turn.key = '' or tenant = turn.tenant)
    -- The ranges of two turns can overlap, and a claim does not skip its own locks.
    and ctid <> all(claim.chosen)`
  return LANE.replaceAll('where IN_LANE', `where ${isInLane}`).replace('take_LANE', `take_${name}`)
}

/** The functions that `claim.sql` needs from a kind. `lanes` uses the types of that file. */
interface KindSql {
  readonly items: string
  readonly lanes: string
}

/** Returns the SQL of the migrations for a table with `WORK_COLUMNS`, in their order. */
export function queueSql(
  table: string,
  { items, lanes }: KindSql,
): Readonly<Record<'turns' | 'claim' | 'triggers' | 'backfill', string>> {
  const forTable = (sql: string): string => sql.replaceAll('KIND', table)
  return {
    turns: forTable(TURNS),
    claim: forTable(TURN_UNTIL + expandBytesOf(items) + CLAIM + lanes),
    triggers: forTable(TRIGGERS),
    backfill: forTable(BACKFILL),
  }
}
