/**
 * Counts the jobs or runs in each status, for the tabs of the console and for `overview` in the client.
 *
 * One statement reads the newest rows of each lane of the index `job_created`, which is one name and one stored status.
 * It adds the latest rows with errors, because a few failed runs would otherwise be hidden behind many completed ones.
 *
 * Invariant:
 *   counts-equal-lists: A count applies the conditions of the list. It is the length of that list, or a lower bound
 *     that says so.
 */
import { assert } from '../../base/errors/assert.ts'
import type { Executor } from '../../db/connection.ts'
import { OPTIMIZATION_FENCE } from '../../db/planner-hints.ts'
import { ERROR_STATES, selectErrors } from '../../jobs/failures.ts'
import { type BoundedCount, shareSql } from './bounded-reads.ts'
import { chooseShortcut, type Shortcut, targetsSql } from './search.ts'
import {
  type Bind,
  buildStatement,
  createdSql,
  hasStatusSql,
  listSql,
  matchesSql,
  type Selection,
} from './selection.ts'
import { IN_CREATED_INDEX } from '../../jobs/tables.ts'

/** The count of each status of a filter, and under `all` that of the list without one. */
export type StatusCounts = Readonly<Record<string, BoundedCount>>

const LANE_ROWS_MAX = 1_000

/** The rows that the lanes of one index share. */
const BUDGET = 10_000

/** Selects the rows of `select` up to the share of `lane`. The constant limit keeps the planner from starting JIT. */
const withinShareSql = (select: string): string => `
  select *, row_number() over () = least(lane.share, ${LANE_ROWS_MAX}) as is_cut
  from (${select}) as newest
  limit lane.share`

/** Selects the rows to examine. `is_cut` marks the last row of a lane that may have more. */
function examinedSql(bind: Bind, selection: Selection, shortcut: Shortcut | undefined): string {
  if (shortcut !== undefined)
    return `
      select job.*, false as is_cut
      from target, lateral (select * from hf.job as job where ${shortcut.sql(bind)} ${OPTIMIZATION_FENCE}) as job`
  const inLane = ['name = lane.name', 'status = lane.status', IN_CREATED_INDEX]
  const condition = [...inLane, ...createdSql(bind, selection)].join(' and ')
  const selectNewest = (limit: number): string => `
    select *
    from hf.job
    where ${condition}
    order by enqueued_at desc, id desc
    limit ${limit}`
  return `
    select job.*
    from (
      select lane.*, ${shareSql(BUDGET)}
      from (select name, status from target, unnest(${listSql(bind, selection.kind.stored)}) as status) as lane,
        lateral (${selectNewest(1)}) as head
    ) as lane, lateral (${withinShareSql(selectNewest(LANE_ROWS_MAX))}) as job
    union all
    -- Running rows have no lane. The slots of the workers bound their number.
    select job.*, false
    from target, lateral (
      select *
      from hf.job
      where status = 'running'
        and name = target.name
      ${OPTIMIZATION_FENCE}
    ) as job
    union all
    select job.*, false
    from (
      select lane.*, ${shareSql(BUDGET)}
      from (select name, state from target, unnest('{${ERROR_STATES.join()}}'::text[]) as state) as lane,
        lateral (${selectErrors('lane.name', 'lane.state', 1)}) as head
    ) as lane, lateral (
      select *
      from (${selectErrors('lane.name', 'lane.state', LANE_ROWS_MAX)}) as latest
      limit lane.share
    ) as job`
}

/** Selects a `Summary` as JSON text. */
function countsSql(bind: Bind, selection: Selection, shortcut: Shortcut | undefined): string {
  const { kind } = selection
  const cases = Object.keys(kind.statuses).map(
    (status) => `case when ${hasStatusSql({ kind, statuses: [status] })} then '${status}' end`,
  )
  return `
    with recursive ${targetsSql(bind, selection, shortcut?.isPerTenant ?? false)},
    checked as materialized (
      -- The statuses of the filter that each row has. A row with an error can occur twice.
      select name, tenant, id, status, is_cut,
        case when ${matchesSql(bind, selection)}
          then array_remove(array['all', ${cases.join(', ')}], null)
        end as filters
      from (${examinedSql(bind, selection, shortcut)}) as job
    ),
    counted as (
      select label, count(*) as count
      from (select distinct name, tenant, id, filters from checked) as item, unnest(filters) as label
      group by label
    )
    select json_build_object(
      'counts', (select coalesce(json_object_agg(label, count), '{}') from counted),
      'cut', array(select distinct status from checked where is_cut)
    )::text as summary`
}

interface Summary {
  readonly counts: Partial<Record<string, number>>
  /** The stored statuses whose rows were not all read. */
  readonly cut: readonly string[]
}

/** Counts the rows of a selection that names no status (counts-equal-lists). @throws HF_DB_* (effect none) */
export async function countStatuses(
  executor: Executor,
  selection: Selection,
): Promise<StatusCounts> {
  const shortcut = await chooseShortcut(executor, selection)
  const { text, params } = buildStatement((bind) => countsSql(bind, selection, shortcut))
  const [row] = (await executor.query<{ summary: string }>(text, params)).rows
  assert(row !== undefined, 'the statement selects one row')
  const { counts, cut }: Summary = JSON.parse(row.summary)
  const rules = Object.entries({ all: selection.kind, ...selection.kind.statuses })
  return Object.fromEntries(
    rules.map(([status, { stored }]) => [
      status,
      { count: counts[status] ?? 0, isCapped: stored.some((each) => cut.includes(each)) },
    ]),
  )
}
