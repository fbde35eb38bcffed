/**
 * Reads a bounded sample of the undelivered events, by subscription (ADR 0139).
 *
 * No index has the type of an event, so the subscriptions of one edge share their bound. A count is capped if one of
 * its events comes from a scan that has reached that bound.
 */
import { isOwnedSql } from '../../db/bucket-fence.ts'
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import { RANK_SQL, STUCK_AFTER_SQL } from '../../queue/tables.ts'
import { HAS_ENDED, IS_RETRYING } from '../../events/dead-letters.ts'
import { PATTERN_SQL } from '../../queue/error-pattern.ts'
import { WORK_STATES } from '../../queue/measure.ts'
import { ORPHAN_CUTOFF_SQL, selectStoredNames } from '../../queue/orphans.ts'
import { PARTITIONS } from '../../events/outbox/partition.ts'
import { type BoundedCount, selectRows } from '../search/bounded-reads.ts'
import { BADGE_COUNT_MAX } from './error-count.ts'

/** What is counted. An event can count in several states, such as `due` and `retrying`. */
export type EventState =
  | 'failed'
  | 'retrying'
  | 'stuck'
  | 'orphaned'
  | 'due'
  | 'running'
  | 'scheduled'

/** The events of one subscription in one state. An active subscription also has a row without a state. */
export interface EventCount extends BoundedCount {
  /** `SUBSCRIBER<GROUP.EVENT`. */
  readonly name: string
  readonly state: EventState | null
  /** How long the oldest one has waited. */
  readonly ageMs: number | null
  readonly lastAtMs: number | null
  /** The latest error. */
  readonly message: string | null
}

/** A dead letter, or an event that is being retried. */
export interface FailingEvent {
  readonly id: string
  readonly tenant: string
  readonly state: 'failed' | 'retrying'
  readonly atMs: number
}

/** The failing events of one subscription whose errors have the same pattern. */
export interface EventErrors extends Readonly<Record<FailingEvent['state'], number>> {
  readonly name: string
  readonly pattern: string
  readonly oldestId: string
  readonly message: string
  readonly code: string | null
  readonly isCapped: boolean
  readonly firstAtMs: number
  readonly lastAtMs: number
  /** The oldest ones, which a preview of the dead letters also has. */
  readonly examples: readonly FailingEvent[]
}

/** The most rows that are read for each edge, with each status and in each scan of the outbox. */
const ROWS_MAX = 1_000
const SUBSCRIPTIONS_MAX = 1_000
const GROUPS_PER_NAME_MAX = 50
const EXAMPLES_MAX = 10

/** The name of a subscription. It has only names that the application has written. */
const nameSql = (edge: string, event: string): string =>
  `(split_part(${edge}, '>', 2) || '<' || ${event}) collate "C"`

/** Selects the events with some statuses on the work queue. `is_cut` says that their edge has more with that status. */
function selectWaiting(statuses: readonly string[]): string {
  const scans = statuses.map(
    (status) => `
      select *, count(*) over () = ${ROWS_MAX} as is_cut
      from (
        select name, status, event_id, seq, headers ->> 'event' as event, headers ->> 'tenant' as tenant,
          error, error_pattern, error_code, failures, enqueued_at, wake_at, retrying_since, setback_at
        from hf.waiting_event
        where name = edge.name
          and status = '${status}'
          and ${isOwnedSql()}
        order by ${status === 'ready' ? `account, ${RANK_SQL}, key, wake_at` : 'wake_at'}
        limit ${ROWS_MAX}
      ) as item`,
  )
  return `
    select item.*, ${nameSql('item.name', 'event')} as subscription
    from (${selectStoredNames('waiting_event')}) as edge, lateral (${scans.join(' union all ')}) as item`
}

const scanOutbox = (condition: string, order: string): string => `(
  select seq, headers ->> 'event' as event, greatest(created_at, due_at) as due_since
  from hf.outbox
  where (edge, partition) = (stored.name, part)
    and ${condition}
    and ${isOwnedSql()}
  order by ${order}
  limit ${ROWS_MAX / PARTITIONS}
)`

/** Selects the events before their first attempt. Delayed ones can fill the first scan, so there are two more. */
const SELECT_IN_OUTBOX = `
  select ${nameSql('stored.name', 'event')} as subscription, due_since, is_cut
  from (${selectStoredNames('outbox', 'edge')}) as stored,
    generate_series(0, ${PARTITIONS - 1}) as part,
    lateral (
      select *, count(*) over () >= ${ROWS_MAX / PARTITIONS} as is_cut
      from (
        ${scanOutbox('true', 'seq')}
        union ${scanOutbox('true', 'seq desc')}
        union ${scanOutbox('due_at <= now()', 'due_at')}
      ) as found
    ) as item`

/** The condition of each state, on the relation `item` of `COUNTS`. */
const STATES: Readonly<Record<EventState, string>> = {
  failed: 'is_dead',
  retrying: 'is_retrying',
  stuck: `is_retrying and retried_for >= ${STUCK_AFTER_SQL}`,
  orphaned: `due_since < ${ORPHAN_CUTOFF_SQL} and is_abandoned`,
  due: 'due_since <= now()',
  running: 'is_running and due_since > now()',
  scheduled: 'not is_dead and not is_running and (due_since is null or due_since > now())',
}

const COUNTS = `
  with declared as materialized (
    -- The active subscriptions. One that no live worker declares is abandoned.
    select ${nameSql('edge', 'event')} as subscription, declared_at < ${ORPHAN_CUTOFF_SQL} as is_abandoned
    from hf.subscription
    order by edge, event
    limit ${SUBSCRIPTIONS_MAX}
  ),
  item as materialized (
    -- The events on the work queue and in the outbox. One that is running is due again when its lease expires.
    select subscription, is_cut, error, setback_at, setback_at - retrying_since as retried_for,
      case when status in ('scheduled', 'ready', 'running') then wake_at end as due_since,
      ${HAS_ENDED} as is_dead, ${IS_RETRYING} as is_retrying, status = 'running' as is_running
    from (${selectWaiting(WORK_STATES)}) as waiting
    union all
    select subscription, is_cut, null, null, null, due_since, false, false, false
    from (${SELECT_IN_OUTBOX}) as in_outbox
  )
  select subscription as name, state, count(*)::int as count, bool_or(is_cut) as "isCapped",
    ${epochMs('now()')} - ${epochMs('min(due_since)')} as "ageMs",
    ${epochMs('max(setback_at)')} as "lastAtMs",
    (array_agg(error order by setback_at desc nulls last))[1] as message
  from item
    left join declared using (subscription),
    lateral (
      values ${Object.entries(STATES)
        .map(([state, condition]) => `('${state}', ${condition})`)
        .join(', ')}
    ) as states(state, applies)
  where applies
    and subscription is not null
  group by subscription, state
  union all
  select subscription, null, 0, false, null, null, null
  from declared`

/** Counts the undelivered events of each subscription. @throws HF_DB_* (effect none) */
export function countEvents(database: Database): Promise<EventCount[]> {
  return selectRows(database, () => COUNTS)
}

const SELECT_FAILING = `
  select *
  from (${selectWaiting(WORK_STATES.filter((status) => status !== 'blocked'))}) as waiting
  where (${HAS_ENDED} or ${IS_RETRYING})
    and subscription is not null`

const ERRORS = `
  with item as materialized (
    -- The dead letters, and the events that are being retried. A crash sets no time of a setback.
    select subscription, event_id, seq, tenant, error, error_code, is_cut, ${PATTERN_SQL} as pattern,
      case when ${HAS_ENDED} then 'failed' else 'retrying' end as state,
      coalesce(retrying_since, enqueued_at) as first_at, coalesce(setback_at, enqueued_at) as error_at
    from (${SELECT_FAILING}) as failing
  )
  select *
  from (
    -- One row for each subscription and pattern, ranked by size within the subscription.
    select subscription as name, pattern,
      (count(*) filter (where state = 'failed'))::int as failed,
      (count(*) filter (where state = 'retrying'))::int as retrying,
      (array_agg(event_id order by seq))[1] as "oldestId",
      (array_agg(error order by error_at desc))[1] as message,
      (array_agg(error_code order by error_at desc))[1] as code,
      ${epochMs('min(first_at)')} as "firstAtMs",
      ${epochMs('max(error_at)')} as "lastAtMs",
      to_json((array_agg(
        json_build_object(
          'id', event_id, 'tenant', coalesce(tenant, ''), 'state', state, 'atMs', ${epochMs('error_at')})
        order by seq))[:${EXAMPLES_MAX}]) as examples,
      bool_or(bool_or(is_cut)) over per_name or count(*) over per_name > ${GROUPS_PER_NAME_MAX} as "isCapped",
      row_number() over (per_name order by count(*) desc, max(error_at) desc) as rank
    from item
    group by subscription, pattern
    window per_name as (partition by subscription)
  ) as grouped
  where rank <= ${GROUPS_PER_NAME_MAX}`

/** Groups the failing events of each subscription by their errors. @throws HF_DB_* (effect none) */
export function groupEventErrors(database: Database): Promise<EventErrors[]> {
  return selectRows(database, () => ERRORS)
}

/** Counts the dead letters and the retried events, up to 100. @throws HF_DB_* (effect none) */
export async function countFailingEvents(database: Database): Promise<number> {
  const text = `select from (${SELECT_FAILING}) as item limit ${BADGE_COUNT_MAX}`
  return (await selectRows(database, () => text)).length
}
