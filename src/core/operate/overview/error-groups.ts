/**
 * Counts and groups the jobs and runs that have an unresolved error (ADR 0129). Each row has its pattern, and nothing
 * else is stored about a group. It therefore shrinks with each repair, and keeps no text that `erase` would miss.
 */
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../../db/planner-hints.ts'
import { PATTERN_SQL } from '../../queue/error-pattern.ts'
import {
  ERROR_STATES,
  type ErrorState,
  IS_COMPENSATED_SQL,
  IS_UNRESOLVED_SQL,
  selectErrors,
} from '../../jobs/failures.ts'
import type { Bind } from '../search/selection.ts'
import { ENDED_AT_SQL } from '../../jobs/columns.ts'
import { type BoundedCount, selectNames, selectRows, shareSql } from '../search/bounded-reads.ts'
import { groupIdSql } from './group-id.ts'

/** The work with one name whose errors differ only in IDs and numbers. Times are milliseconds since the Unix epoch. */
export interface ErrorGroup extends Readonly<Record<ErrorState, number>> {
  /** The stored name: that of a job, `workflow:NAME` or `@SCHEDULE`. */
  readonly name: string
  /** Identifies the group among those of its name. */
  readonly id: string
  /** The latest error. It is null for a user who may not read payloads. */
  readonly message: string | null
  readonly code: string | null
  /** True if only some errors of this name were read, so that the group may be larger and older. */
  readonly isCapped: boolean
  /** True if it has runs or their children, which `workflows.retryGroup` repairs. */
  readonly hasRuns: boolean
  readonly firstAtMs: number
  readonly lastAtMs: number
  /** The release of the first attempt with this error, or else the last one that was deployed before it. */
  readonly release: string | null
  /** The latest members, or the oldest events. The ID of a run includes its tenant. */
  readonly examples: readonly {
    readonly id: string
    readonly tenant: string
    readonly state: ErrorState
    readonly atMs: number
  }[]
}

/** The work with one name in one state. */
export interface ErrorCount extends BoundedCount {
  readonly name: string
  /** A run that has failed and was then undone has the status `compensated`. */
  readonly state: ErrorState | 'compensated'
  readonly lastAtMs: number | null
  readonly message: string | null
}

/** When a row had its latest error. A crash sets only the start of its attempt. */
const ERROR_AT_SQL = `coalesce(${ENDED_AT_SQL}, greatest(setback_at, started_at), enqueued_at)`

const BUDGET = { counts: 10_000, groups: 5_000 }
const GROUPS_PER_NAME_MAX = 50
const EXAMPLES_MAX = 10

/** The oldest rows of a lane, and of a group, that are read to find out when an error began. */
const OLDEST = { lane: 20, group: 3 }

const NEEDS_ATTENTION = `${IS_UNRESOLVED_SQL} and ${isOwnedSql()}`

/** Selects each name and state that has errors, with its share of the budget. */
const selectLanes = (bind: Bind, name: string | undefined, budget: number): string => `
  select queue.name, state, ${shareSql(budget)}
  from (${selectNames(bind, name)}) as queue,
    unnest('{${ERROR_STATES.join()}}'::text[]) as state,
    lateral (${selectErrors('queue.name', 'state', 1)}) as head`

/** Counts the errors of one name or of all. @throws HF_DB_* (effect none) */
export function countErrors(database: Database, name: string | undefined): Promise<ErrorCount[]> {
  return selectRows(
    database,
    (bind) => `
      select name, counted.*
      from (${selectLanes(bind, name, BUDGET.counts)}) as lane, lateral (
        select case when is_compensated then 'compensated' else lane.state end as state,
          (count(*) filter (where is_open))::int as count, sum(count(*)) over () = share as "isCapped",
          ${epochMs('max(error_at) filter (where is_open)')} as "lastAtMs",
          (array_agg(error order by error_at desc) filter (where is_open))[1] as message
        from (
          select error, ${ERROR_AT_SQL} as error_at, ${NEEDS_ATTENTION} as is_open,
            ${IS_COMPENSATED_SQL} as is_compensated
          from (${selectErrors('lane.name', 'state', 'share')}) as job
          ${OPTIMIZATION_FENCE}
        ) as item
        group by is_compensated
      ) as counted`,
  )
}

/** Selects the unsuccessful attempts of the row `job`. Those of a run are in the recent entries of its journal. */
const SELECT_RECORDS = `
  select record
  from json_array_elements(job.attempt_history::json) as record
  union all
  select record
  from json_array_elements(case when run_id is not null then checkpoint->'entries' end) as entry,
    json_array_elements(coalesce(entry->'compensationHistory', entry->'history')) as record`

/** Selects the first attempt with the error of `grouped`. A row's text may add a step, and a record's a code. */
const SELECT_FIRST_RECORD = `
  select record, (record->>'startedAtMs')::float8 as started_ms
  from unnest(oldest) as path,
    lateral (
      select *
      from hf.job
      where (name, tenant, id) = (grouped.name, path->>0, (path->>1)::uuid)
      ${OPTIMIZATION_FENCE}
    ) as job,
    lateral (
      select record, hf.error_pattern(record->>'message') as recorded
      from (${SELECT_RECORDS}) as history
      ${OPTIMIZATION_FENCE}
    ) as attempt
  where strpos(pattern, recorded) > 0 or strpos(recorded, pattern) > 0
  order by 2
  limit 1`

const groupsSql = (bind: Bind, name: string | undefined, salt: string): string => `
  with item as materialized (
    -- The latest errors of each lane. A lane that has more adds its oldest ones.
    select lane.name, state, job.*
    from (${selectLanes(bind, name, BUDGET.groups)}) as lane, lateral (
      select tenant, id, run_id, error, error_code, retrying_since, is_capped,
        run_id is not null or parent is not null as has_run,
        -- The job of a slot inherits this time from the failing job that it has replaced.
        case when retrying_since < enqueued_at then retrying_since end as inherited_at,
        ${ERROR_AT_SQL} as error_at,
        ${PATTERN_SQL} as pattern
      from (
        select distinct on (tenant, id) *, count(*) filter (where is_latest) over () = share as is_capped
        from (
          select *, true as is_latest
          from (${selectErrors('lane.name', 'state', 'share')}) as latest
          union all
          select *, false
          from (${selectErrors('lane.name', 'state', OLDEST.lane, { order: 'asc' })}) as oldest
        ) as job
      ) as job
      where ${NEEDS_ATTENTION}
    ) as job
  ),
  grouped as (
    -- One row for each name and pattern, ranked by size within the name.
    select name, pattern,
      ${ERROR_STATES.map((state) => `(count(*) filter (where state = '${state}'))::int as ${state}`).join(', ')},
      (array_agg(error order by error_at desc))[1] as message,
      (array_agg(error_code order by error_at desc))[1] as code,
      bool_or(has_run) as has_runs,
      -- Parked work is offered to the workers again and again, which repeats its error.
      min(coalesce(
        inherited_at, case when state = 'parked' and run_id is not null then retrying_since end, error_at)) as first_at,
      min(inherited_at) as inherited_at,
      max(error_at) as last_at,
      (array_agg(
        json_build_object(
          'id', coalesce(run_id, id::text), 'tenant', tenant, 'state', state, 'atMs', ${epochMs('error_at')})
        order by error_at desc))[:${EXAMPLES_MAX}] as examples,
      (array_agg(json_build_array(tenant, id) order by least(retrying_since, error_at)))[:${OLDEST.group}] as oldest,
      bool_or(bool_or(is_capped)) over per_name or count(*) over per_name > ${GROUPS_PER_NAME_MAX} as is_capped,
      row_number() over (per_name order by count(*) desc, max(error_at) desc) as rank
    from item
    group by name, pattern
    window per_name as (partition by name)
  )
  select name, ${groupIdSql(bind(salt), 'pattern')} as id, ${ERROR_STATES.join(', ')}, message,
    coalesce(record->>'code', code) as code,
    has_runs as "hasRuns", is_capped as "isCapped", to_json(examples) as examples,
    least(started_ms, ${epochMs('first_at')}) as "firstAtMs",
    ${epochMs('last_at')} as "lastAtMs",
    case when record is not null and inherited_at is distinct from first_at then record->>'release' else (
      select release
      from hf.job_deploy
      where at <= first_at
        and jsonb_exists(names, grouped.name)
      order by at desc
      limit 1
    ) end as release
  from grouped left join lateral (${SELECT_FIRST_RECORD}) as first on true
  where rank <= ${GROUPS_PER_NAME_MAX}`

/** Returns the groups of one name or of all. `salt` is that of the first shard. @throws HF_DB_* (effect none) */
export function findErrorGroups(
  database: Database,
  name: string | undefined,
  salt: string,
): Promise<ErrorGroup[]> {
  return selectRows(database, (bind) => groupsSql(bind, name, salt))
}

const sizeOf = ({ failed, parked, retrying }: ErrorGroup): number => failed + parked + retrying

/** Combines the groups of all shards, largest first. */
export function mergeErrorGroups(groups: readonly ErrorGroup[]): ErrorGroup[] {
  const oldestFirst = groups.toSorted((one, other) => one.firstAtMs - other.firstAtMs)
  return [...Map.groupBy(oldestFirst, ({ name, id }) => id + name).values()]
    .map((parts) => parts.reduce(addGroups))
    .toSorted((one, other) => sizeOf(other) - sizeOf(one) || other.lastAtMs - one.lastAtMs)
}

function addGroups(older: ErrorGroup, newer: ErrorGroup): ErrorGroup {
  return {
    ...older,
    ...Object.fromEntries(ERROR_STATES.map((state) => [state, older[state] + newer[state]])),
    isCapped: older.isCapped || newer.isCapped,
    hasRuns: older.hasRuns || newer.hasRuns,
    lastAtMs: Math.max(older.lastAtMs, newer.lastAtMs),
    examples: [...older.examples, ...newer.examples]
      .toSorted((one, other) => other.atMs - one.atMs)
      .slice(0, EXAMPLES_MAX),
  }
}
