/**
 * Reads the backlogs and leases of a worker from its database, in one round trip. Jobs and each extension
 * measure their own tables under the same rules.
 *
 * Invariants:
 *   measured-rows-are-bounded: The number of rows read is bounded, however many events there are. A count that reaches
 *     `COUNT_MAX` is therefore a lower bound.
 *   exactly-declared-edges-are-measured: Only declared edges and events are reported, and all of them are, even without
 *     rows.
 */
import type { Database } from '../db/database.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import { RANK_SQL } from '../queue/tables.ts'
import { queryWithRelaySettings } from '../db/planner-settings.ts'
import type { Rows } from '../model/executor.ts'
import type { Work } from '../runtime/work.ts'
import { heldParams, heldSql, IS_DELAYED, IS_RECENT } from '../events/outbox/scan-bounds.ts'
import { partitionsOf } from '../events/outbox/partition.ts'
import { watermarksOf } from '../events/outbox/low-watermark.ts'
import type { WorkSnapshot, LeaseSnapshot, OutboxSnapshot } from './snapshot.ts'

/** The most rows that one index scan reads. */
export const COUNT_MAX = 10_000

interface OutboxRow extends Omit<OutboxSnapshot, 'overdue'> {
  readonly overdue: number
}

/** Measures the database of a worker. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureDatabase(
  database: Database,
  work: Work,
  timeoutMs: number,
): Promise<WorkSnapshot> {
  const objectives = work.lagObjectives ?? []
  const routes = work.eventEdges
    .filter(({ source, target }) => source === work.name || target === work.name)
    .flatMap(({ name: edge, source, local, events }) =>
      events.map((name) => {
        const event = `${local?.contract ?? source}.${name}`
        const objective = objectives.find((each) => each.edge === edge && each.event === event)
        return { edge, event, objective }
      }),
    )
  const partitions = [...new Set(routes.map(({ edge }) => edge))].flatMap(partitionsOf)
  const outboxParams = [
    routes.map(({ edge }) => edge),
    routes.map(({ event }) => event),
    routes.map(({ objective }) => objective?.withinMs ?? 0),
    ...heldParams(partitions, watermarksOf(database)),
  ]
  const statements = [
    { text: OUTBOX, params: outboxParams, isPlannedOnce: true },
    { text: LEASES, params: [], isPlannedOnce: true },
  ]
  const results = await queryWithRelaySettings(database, statements, { timeoutMs })
  // The statements determine the row types.
  const [outbox, leases] = results as [Rows<OutboxRow>, Rows<LeaseSnapshot>]
  return {
    outbox: outbox.rows.map(({ overdue: events, ...row }, index) => {
      const objective = routes[index]?.objective?.name
      return objective === undefined ? row : Object.assign(row, { overdue: { objective, events } })
    }),
    leases: leases.rows,
  }
}

const SCAN = `select seq, headers ->> 'event' as event, due_at, greatest(created_at, due_at) as since from hf.outbox where ${isOwnedSql()}`

const scanQueue = (status: string, order = 'wake_at'): string => `
  (select name, headers ->> 'event', ${['parked', 'failed'].includes(status)}, enqueued_at from hf.waiting_event
   where name = queue and status = '${status}' and ${isOwnedSql()} order by ${order} limit ${COUNT_MAX})`

// Delayed events can fill the first scan, so the newest and the due rows are read too.
const OUTBOX = `
  with route as (
    select * from unnest($1::text[], $2::text[], $3::float8[])
      with ordinality as route(edge, event, within_ms, ordinal)),
  waiting as materialized (
    select *, (extract(epoch from statement_timestamp() - since) * 1000)::float8 as age_ms from (
      select held.edge collate "default", event, false as is_dead, since from ${heldSql(4)}, lateral (
        (${SCAN} and ${IS_RECENT} order by seq limit ${COUNT_MAX})
        union (${SCAN} and ${IS_RECENT} order by seq desc limit ${COUNT_MAX / 10})
        union (${SCAN} and ${IS_DELAYED} and due_at <= statement_timestamp() order by due_at limit ${COUNT_MAX})) as found
      where due_at is null or due_at <= statement_timestamp()
      union all
      select found.* from (select distinct edge from route) as edges(queue), lateral (${scanQueue('ready', `account, ${RANK_SQL}`)}
        ${['scheduled', 'running', 'blocked', 'parked', 'failed'].map((each) => `union all ${scanQueue(each)}`).join('')}) as found) as pending)
  select route.edge, route.event,
    (count(*) filter (where not is_dead))::int as pending,
    greatest(max(age_ms) filter (where not is_dead), 0)::float8 as "lagMs",
    (count(*) filter (where is_dead))::int as "deadLetters",
    (count(*) filter (where age_ms > within_ms))::int as overdue
  from route left join waiting on waiting.edge = route.edge and waiting.event = route.event
  group by route.ordinal, route.edge, route.event
  order by route.ordinal`

// The row 'beat' is written by the readiness check and is not a lease.
const LEASES = `
  select name, holder, token::text,
    (extract(epoch from expires_at - statement_timestamp()) * 1000)::float8 as "expiresInMs"
  from hf.lease where expires_at > statement_timestamp() and name <> 'beat'
  order by name limit 1000`
