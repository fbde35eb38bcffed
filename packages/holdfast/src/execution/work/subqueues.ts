/**
 * Gives some keys of a queue their own slots and their own line. Such a subqueue neither waits for the slots of
 * another one, nor reads past its backlog, however many accounts that has (ADR 0119).
 *
 * A subqueue has no rows of its own. Its line consists of the turns of its lanes, which an index orders by key. Its
 * claims replace the turns of the accounts as usual, so a worker that does not declare it still reaches every item.
 * The queue's own slots serve the keys that belong to no subqueue.
 */
import { atMs, epochMs, sqlTag, USE_KEY_LINE_INDEX } from '../../db/index.ts'
import { firstTurnsSql, TURNS_MAX } from './first-turns.ts'
import { memoize } from './memoize.ts'
import { COMMIT_MARGIN_SQL } from './poll.ts'

/** True for the turns of the key `wanted` in the queue of the row `request`. */
const HAS_KEY = `name = request.queue and key = wanted`

/** Selects the first accounts of each key of `request`, each with its first turn. */
function firstAccountsSql(table: string): string {
  const turns = firstTurnsSql({
    table: `hf.${table}_key_turn`,
    index: USE_KEY_LINE_INDEX,
    condition: `${HAS_KEY} and turn_at >= ${atMs('request."fromMs"')} and rank >= $2::int`,
    column: 'account',
    count: 'request.count',
    isCounted: 'account <> all(busy)',
  })
  return `
    select account, min(turn_at) as turn_at, min(id) as id, max(counted) as counted
    from
      unnest(request.keys) as wanted,
      lateral ${turns} as first
    group by account`
}

/** Selects the lanes of the account `head` in its lowest rank, as a JSON list of `Lane`. */
const lanesSql = (table: string): string => `
  select json_agg(
    json_build_object(
      'account', head.account, 'tenant', tenant, 'key', wanted,
      'rank', rank, 'turnAt', turn_at, 'fromAt', from_at
    )
    order by turn_at, id
  )
  from (
    select wanted, tenant, rank, min(turn_at) as turn_at, min(id) as id, min(from_at) as from_at
    from
      unnest(request.keys) as wanted,
      lateral (
        select *
        from hf.${table}_key_turn
        where ${HAS_KEY}
          and account = head.account
          and turn_at between head.turn_at and now()
          and rank >= $2::int
        order by turn_at
        limit ${TURNS_MAX}
      ) as own
    group by wanted, tenant, rank
  ) as lane
  group by rank
  order by rank
  limit 1`

/**
 * Selects a `Page` for each request of a subqueue. The parameters are those of `pagesSql` in `turns.ts`.
 *
 * An account gets the time of its first lane, so a claim can leave earlier turns of that account. The queue's own
 * claims remove those that lead to no lane.
 */
export const subqueuePagesSql: (kind: { readonly table: string }) => string = memoize(
  ({ table }) => `
  select
    request.name as line,
    page.*,
    (
      select (extract(epoch from min(turn_at) - now()) * 1000)::float8
      from
        unnest(request.keys) as wanted,
        lateral (
          select turn_at
          from hf.${table}_key_turn
          where ${HAS_KEY}
            and turn_at > now()
            and turn_at < now() + interval '1 second'
            and ${USE_KEY_LINE_INDEX}
          order by turn_at
          limit 1
        ) as postponed
    ) as "dueInMs"
  from
    json_to_recordset($1::text::json)
      as request(name text, queue text, keys text[], count int, busy text[], "fromMs" float8),
    lateral (
      select
        ${epochMs(`least(min(head.turn_at), now() - ${COMMIT_MARGIN_SQL})`)} as "fromMs",
        max(counted) filter (where counted = request.count) as "slotsMax",
        coalesce(json_agg(
          json_build_object(
            'account', head.account, 'turnAt', head.turn_at, 'lanes', (${lanesSql(table)}),
            'hasDuplicates', false, 'hasMoreLanes', false, 'readAtMs', ${epochMs('now()')}
          )
          order by head.turn_at, head.id
        ), '[]') as accounts
      from (${firstAccountsSql(table)}) as head
    ) as page
  ${sqlTag('job-poll')}`,
)
