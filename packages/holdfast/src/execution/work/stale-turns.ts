/**
 * Removes turns that lead to no ready item, such as those of a canceled backlog.
 *
 * A claim removes them too, but only one lane for each free slot. Each statement here deletes a turn only if its
 * snapshot has nothing that the turn reaches, and whatever commits later has turns of its own (T1 in `turns.ts`).
 */
import {
  atMs,
  type Database,
  queryAllByIndex,
  RANK_SQL,
  USE_TURN_ORDER_INDEX,
} from '../../db/index.ts'
import { BATCH_ROWS } from './poll.ts'
import type { Page } from './turns.ts'

/** Selects the first turns of accounts in the line `$1`, from the time `$2` on. */
const headSql = (table: string): string => `
  select ctid as row_address, account, rank, from_at
  from hf.${table}_account_turn
  where name = $1
    and turn_at between ${atMs('$2')} and now()
    and ${USE_TURN_ORDER_INDEX}
  order by turn_at, id
  limit ${BATCH_ROWS}`

/** Selects the first turns of lanes that the row `head` reaches. */
const lanesSql = (table: string, columns: string, limit: string): string => `
  select ${columns}
  from hf.${table}_key_turn
  where (name, account, rank) = ($1, head.account, head.rank)
    and turn_at >= head.from_at
    and ${USE_TURN_ORDER_INDEX}
  order by turn_at, id
  limit ${limit}`

/** Deletes the turns whose addresses a query selects, unless a claim has locked them. */
const deleteSql = (turns: string, addresses: string): string => `
  delete from ${turns}
  where ctid = any(array(
    select ctid
    from ${turns}
    where ctid = any(array(${addresses}))
    for update skip locked
  ))`

/** Selects the first turns of lanes that have no ready item. `$3` is the name of the queue. */
const staleLanesSql = (table: string): string => `
  select lane.row_address
  from
    (
      -- The accounts get equal parts of the batch.
      select account, rank, min(from_at) as from_at, greatest(2, ${BATCH_ROWS} / count(*) over ()) as lanes_max
      from (${headSql(table)}) as turn
      group by account, rank
    ) as head,
    lateral (${lanesSql(table, 'ctid as row_address, tenant, key, from_at', 'lanes_max')}) as lane
  where (
    select wake_at
    from hf.${table}
    where (name, account, ${RANK_SQL}, key, tenant) = ($3, head.account, head.rank, lane.key, lane.tenant)
      and status = 'ready'
      and wake_at >= lane.from_at
    order by wake_at
    limit 1
  ) is null`

/** Selects the first turns of accounts that have no lane. */
const staleAccountsSql = (table: string): string => `
  select row_address
  from (${headSql(table)}) as head
  where (${lanesSql(table, 'id', '1')}) is null`

/** Removes a batch of stale turns from the line of a page of the queue `name`. @throws HF_DB_* */
export async function removeStaleTurns(
  database: Database,
  table: string,
  name: string,
  { line, fromMs }: Pick<Page, 'line' | 'fromMs'>,
): Promise<void> {
  await queryAllByIndex(database, [
    { text: deleteSql(`hf.${table}_key_turn`, staleLanesSql(table)), params: [line, fromMs, name] },
    {
      text: deleteSql(`hf.${table}_account_turn`, staleAccountsSql(table)),
      params: [line, fromMs],
    },
  ])
}
