/**
 * Finds the jobs or runs of a `Selection` in the order of their creation, at a cost that does not grow with the table.
 *
 * The index `job_created` has one ordered lane for each name and status. A statement reads up to a number of rows from
 * each lane, and stops at the first position where one lane has used that number up. If the primary key or another
 * index narrows the selection to few rows, those are read and sorted instead.
 *
 * Invariants:
 *   search-sees-each-row-once: One statement examines all lanes between two positions, and a row never changes its
 *     position. A row that changes its status during a search is therefore neither missed nor repeated.
 *   partial-search-returns-its-position: A search that has not examined every candidate returns the position at which
 *     it has stopped.
 */
import { assert } from '../../base/errors/assert.ts'
import { InvalidTokenError } from '../../base/errors/error.ts'
import { epochMs } from '../../db/sql-times.ts'
import type { Executor } from '../../db/connection.ts'
import { OPTIMIZATION_FENCE } from '../../db/planner-hints.ts'
import { BATCH_ROWS } from '../../queue/periodic-statements.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import type { WorkCount, WorkPage } from '../../model/jobs/work-filter.ts'
import { IS_RETRYING_SQL } from '../../jobs/failures.ts'
import {
  type Bind,
  buildStatement,
  createdSql,
  hasUniqueKeySql,
  listSql,
  matchesSql,
  type Selection,
  storedStatusesOf,
} from './selection.ts'
import { IN_CREATED_INDEX } from '../../jobs/tables.ts'

/** The rows after which a list and a count stop early. A kilobyte of input that is searched counts as a row. */
const ROWS_MAX = { list: 20_000, count: 100_000 }

/** The most rows that one statement reads from one lane. */
const LANE_ROWS_MAX = 2_500

/** The part of those rows from which a statement estimates how busy a lane is. */
const SAMPLE_RATIO = 0.02

/** The most rows that are sorted instead of being found in the lanes. */
const SORTED_ROWS_MAX = 10_000

/** The inputs and results after which a page ends early. The row that crosses the limit is included. */
const PAGE_BYTES_MAX = 8_388_608

/** The position of a row, as text that sorts like the rows: its creation in microseconds, and its ID. */
export const CURSOR_SQL = `lpad((extract(epoch from enqueued_at) * 1000000)::bigint::text, 16, '0') || '_' || id::text`

/** A position, and the part of an offset that a search has not used up. */
const CURSOR = /^(\d{16}_[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})(?:_(\d{1,5}))?$/

/** Returns the time of a position, in milliseconds since the Unix epoch. */
export const createdAtMsOf = (cursor: string): number => Number(cursor.slice(0, 13))

/** A row that a search has found. */
export type Found<Row> = Row & { readonly cursor: string }

/** What to return of the selected rows. */
export interface PageRequest {
  /** Returns the columns of each item, for the row `job`. They are passed as JSON. */
  readonly columns: (bind: Bind) => string
  readonly limit: number
  readonly after?: string | undefined
  readonly offset?: number | undefined
  readonly isOldestFirst?: boolean
  /** True if the columns have the input and the result, so that the page must be bounded in bytes. */
  readonly hasPayloads?: boolean
}

/** The rows that another index finds for each row `target`. */
export interface Shortcut {
  readonly isPerTenant: boolean
  readonly sql: (bind: Bind) => string
}

/** Returns the index that may narrow a selection to few rows. */
function findShortcut({ kind, ids, uniqueKey, tenant, statuses }: Selection): Shortcut | undefined {
  if (ids !== undefined)
    return {
      isPerTenant: kind.isIdPerTenant,
      sql: (bind) => kind.hasIdSql(listSql(bind, ids), 'target'),
    }
  if (uniqueKey !== undefined)
    return {
      isPerTenant: true,
      // The comparison implies the condition of the index `job_history`.
      sql: (bind) => `${hasUniqueKeySql(bind, uniqueKey, 'target')} and enqueued_at > '-infinity'`,
    }
  if (tenant)
    return { isPerTenant: true, sql: () => 'name = target.name and tenant = target.tenant' }
  if (statuses?.join() !== 'retrying') return undefined
  return { isPerTenant: false, sql: () => `name = target.name and ${IS_RETRYING_SQL}` }
}

/**
 * Returns the common table expressions that end with `target`: each selected name, or each name and tenant.
 *
 * The planner assumes that each recursion multiplies the rows by 100. That cost would start JIT, which takes far longer
 * than the search, and a search must not turn JIT off in the application's transaction. So each recursion passes its
 * rows through an array, for which the planner assumes 10 rows.
 */
export function targetsSql(
  bind: Bind,
  { kind, names, tenant }: Selection,
  isPerTenant: boolean,
): string {
  const selected =
    names === undefined
      ? `stored_name(name) as (
          -- Skip from each name in the primary key to the next.
          select min(name) from hf.job
          union all
          select (select min(name) from hf.job where name > previous.name)
          from stored_name as previous
          where previous.name is not null
        ),
        selected_name as (
          select name
          from unnest(array(select name from stored_name)) as name
          where starts_with(name, '${WORKFLOW_JOB_PREFIX}') = ${kind.isRun}
        )`
      : `selected_name as (select distinct unnest(${listSql(bind, names)}) collate "C" as name)`
  if (!isPerTenant) return `${selected}, target as (select name from selected_name)`
  if (tenant !== undefined)
    return `${selected}, target as (select name, ${bind(tenant)} as tenant from selected_name)`
  return `${selected},
    stored_tenant(name, tenant) as (
      -- Skip from each tenant of a name to the next.
      select name, (select min(tenant) from hf.job where name = selected_name.name) from selected_name
      union all
      select name, (select min(tenant) from hf.job where name = previous.name and tenant > previous.tenant)
      from stored_tenant as previous
      where previous.tenant is not null
    ),
    target as (
      select unnest(array_agg(name)) as name, unnest(array_agg(tenant)) as tenant
      from stored_tenant
      where tenant is not null
    )`
}

/** Returns the shortcut of a selection, if it has one that finds few enough rows. */
export async function chooseShortcut(
  executor: Executor,
  selection: Selection,
): Promise<Shortcut | undefined> {
  const shortcut = findShortcut(selection)
  if (shortcut === undefined || selection.ids !== undefined) return shortcut
  const { text, params } = buildStatement(
    (bind) => `
      with recursive ${targetsSql(bind, selection, shortcut.isPerTenant)}
      select 1 as more
      from target, lateral (select from hf.job as job where ${shortcut.sql(bind)} ${OPTIMIZATION_FENCE}) as job
      offset ${SORTED_ROWS_MAX}
      limit 1`,
  )
  return (await executor.query(text, params)).rows.length === 0 ? shortcut : undefined
}

/** One statement of a search. */
interface Scan extends PageRequest {
  readonly selection: Selection
  readonly shortcut: Shortcut | undefined
  readonly laneRows: number
  /** What remains of `PAGE_BYTES_MAX`. */
  readonly bytesMax: number
}

const orderSql = ({ isOldestFirst }: Scan): string =>
  isOldestFirst ? 'enqueued_at, id' : 'enqueued_at desc, id desc'

/** Returns the condition for the rows that the search has yet to examine. */
function remainingSql(bind: Bind, { selection, after, isOldestFirst }: Scan): string {
  const conditions = createdSql(bind, selection)
  if (after !== undefined) {
    const [micros = '', id = ''] = after.split('_')
    const time = `to_timestamp(0) + ${bind(micros)}::bigint * interval '1 microsecond'`
    conditions.push(`(enqueued_at, id) ${isOldestFirst ? '>' : '<'} (${time}, ${bind(id)}::uuid)`)
  }
  return conditions.join(' and ') || 'true'
}

/** Returns the condition for the rows up to the position in the expression `end`, or for all if that has no row. */
const isWithinSql = (
  { isOldestFirst }: Scan,
  end: string,
): string => `(enqueued_at, id) ${isOldestFirst ? '<=' : '>='} (
  coalesce((select enqueued_at from ${end}), '${isOldestFirst ? '' : '-'}infinity'),
  coalesce((select id from ${end}), repeat('0', 32)::uuid))`

/** Returns the expressions that end with `frontier`. `inLane` selects the remaining rows of the row `lane`. */
function frontierSql(scan: Scan, inLane: string): string {
  const { laneRows } = scan
  const positionOf = (row: number, condition = 'true'): string => `lateral (
    select enqueued_at, id
    from hf.job
    where ${inLane}
      and ${condition}
    order by ${orderSql(scan)}
    offset ${row - 1}
    limit 1
  ) as edge`
  return `
    busiest as (
      -- A short sample of each lane shows which one will probably use up its rows first.
      select lane.*
      from lane, ${positionOf(Math.ceil(laneRows * SAMPLE_RATIO))}
      order by ${orderSql(scan)}
      limit 1
    ),
    busiest_end as (select edge.* from busiest as lane, ${positionOf(laneRows)}),
    frontier as (
      -- The first position at which a lane has supplied all the rows that it may. Quiet lanes need not be read
      -- beyond the end of the busiest one.
      table busiest_end
      union all
      select edge.*
      from (table lane except table busiest) as lane, ${positionOf(laneRows, isWithinSql(scan, 'busiest_end'))}
      order by ${orderSql(scan)}
      limit 1
    )`
}

/**
 * Returns the expressions `frontier`, where the statement stops unless it has no row, and `examined`
 * (search-sees-each-row-once).
 */
function candidatesSql(bind: Bind, scan: Scan): string {
  const { selection, shortcut, laneRows } = scan
  const remaining = remainingSql(bind, scan)
  if (shortcut !== undefined)
    return `
      frontier as (select now() as enqueued_at, null::uuid as id where false),
      examined as (
        select job.*
        from target, lateral (select * from hf.job as job where ${shortcut.sql(bind)} ${OPTIMIZATION_FENCE}) as job
        where ${remaining}
      )`
  const statuses = storedStatusesOf(selection)
  const inLane = `name = lane.name and status = lane.status and ${IN_CREATED_INDEX} and ${remaining}`
  return `
    lane as (
      select name, status
      from target, unnest(${listSql(bind, statuses)}) as status
      where status <> 'running'
    ),
    ${frontierSql(scan, inLane)},
    examined as (
      select job.*
      from lane, lateral (
        select *
        from hf.job
        where ${inLane}
          and ${isWithinSql(scan, 'frontier')}
        order by ${orderSql(scan)}
        limit ${laneRows}
      ) as job
      union all
      -- Running rows have no lane. The slots of the workers bound their number.
      select job.*
      from target, lateral (
        select *
        from hf.job
        where ${statuses.includes('running')}
          and status = 'running'
          and name = target.name
        ${OPTIMIZATION_FENCE}
      ) as job
      where ${remaining}
        and ${isWithinSql(scan, 'frontier')}
    )`
}

/** Selects the number of rows of `page` with which it reaches its bytes, if it does. No later payload is read. */
function fullAtSql(scan: Scan): string {
  if (scan.hasPayloads !== true) return 'select null::bigint as place'
  return `
    select place
    from (
      select row_number() over earlier as place, sum((
        select coalesce(octet_length(input::text), 0) + coalesce(octet_length(result::text), 0)
        from hf.job as job
        where (job.name, job.tenant, job.id) = (page.name, page.tenant, page.id)
      )) over earlier as bytes
      from page
      window earlier as (order by ${orderSql(scan)} rows unbounded preceding)
    ) as running
    where bytes >= ${scan.bytesMax}
    limit 1`
}

/** Selects a `Summary` with each item, or once without an item. Both are JSON text. */
function scanSql(bind: Bind, scan: Scan): string {
  const { selection, shortcut, columns, limit, offset = 0 } = scan
  const readsInput = selection.input !== undefined || selection.text?.inPayloads === true
  const kilobytes = readsInput ? 'coalesce(pg_column_size(input), 0) / 1000' : '0'
  return `
    with recursive ${targetsSql(bind, selection, shortcut?.isPerTenant ?? false)},
    ${candidatesSql(bind, scan)},
    checked as materialized (
      select name, tenant, id, enqueued_at, 1 + ${kilobytes} as cost, ${matchesSql(bind, selection)} as is_match
      from examined as job
    ),
    page as (
      select *
      from checked
      where is_match
      order by ${orderSql(scan)}
      offset ${offset}
      limit ${limit}
    ),
    full_at as (${fullAtSql(scan)}),
    summary as (
      select count(*) filter (where is_match) as count, coalesce(sum(cost), 0) as cost,
        (select ${CURSOR_SQL} from frontier) as frontier,
        (select place from full_at) is not null as "isFull"
      from checked
    )
    select to_json(summary)::text as summary, (
      select to_json(item)::text
      from (
        select ${columns(bind)}, ${CURSOR_SQL} as cursor
        from hf.job as job
        where (job.name, job.tenant, job.id) = (page.name, page.tenant, page.id)
      ) as item
    ) as item
    from summary left join (
      select *
      from page
      order by ${orderSql(scan)}
      limit (select place from full_at)
    ) as page on true
    order by ${orderSql(scan)}`
}

interface Summary {
  readonly count: number
  readonly cost: number
  readonly frontier: string | null
  /** True if the page has reached its bytes. */
  readonly isFull: boolean
}

/** Runs statements until the page is full, nothing is left, or `rowsMax` rows are examined. A count has no `limit`. */
async function search<Row>(
  executor: Executor,
  selection: Selection,
  request: PageRequest,
  rowsMax: number,
): Promise<WorkPage<Found<Row>> & WorkCount> {
  const { limit } = request
  let { after, offset } = parseCursor(request)
  const shortcut = await chooseShortcut(executor, selection)
  const items: Found<Row>[] = []
  let [count, cost] = [0, 0]
  let bytesMax = PAGE_BYTES_MAX
  const end = (next: string | undefined, stoppedEarly = false) => ({
    items,
    count,
    next,
    stoppedEarly,
  })
  // A count of large inputs must learn their size before it reads many of them.
  const firstRows = limit === 0 && selection.input === undefined ? Infinity : offset + limit + 1
  for (let wanted = firstRows; ; wanted *= 4) {
    const laneRows = Math.min(wanted, LANE_ROWS_MAX)
    const room = limit - items.length
    const scan = { ...request, selection, shortcut, laneRows, after, offset, limit: room, bytesMax }
    const { text, params } = buildStatement((bind) => scanSql(bind, scan))
    const { rows } = await executor.query<{ summary: string; item: string | null }>(text, params)
    assert(rows[0] !== undefined, 'an aggregate returns a row')
    const summary: Summary = JSON.parse(rows[0].summary)
    const found = rows.flatMap(({ item }) => item ?? [])
    for (const item of found) {
      items.push(JSON.parse(item))
      bytesMax -= Buffer.byteLength(item)
    }
    count += summary.count
    cost += summary.cost
    const mayHaveMore = summary.count > offset + found.length || summary.frontier !== null
    if (summary.isFull && mayHaveMore) return end(items.at(-1)?.cursor, items.length < limit)
    if (limit > 0 && summary.count > offset + room) return end(items.at(-1)?.cursor)
    if (summary.frontier === null) return end(undefined)
    after = summary.frontier
    offset = Math.max(0, offset - summary.count)
    if (limit > 0 && items.length === limit) return end(after)
    if (cost >= rowsMax) return end(offset > 0 ? `${after}_${offset}` : after, true)
  }
}

function parseCursor({ after, offset = 0 }: PageRequest): {
  after: string | undefined
  offset: number
} {
  if (after === undefined) return { after, offset }
  const [, position, rest = '0'] = (typeof after === 'string' && CURSOR.exec(after)) || []
  if (position === undefined)
    throw new InvalidTokenError('`after` must be the `next` of the previous page')
  return { after: position, offset: Number(rest) }
}

/** Returns a page of the selected rows. @throws HF_INPUT_INVALID (effect none) if `after` is malformed. */
export async function findPage<Row>(
  executor: Executor,
  selection: Selection,
  request: PageRequest,
): Promise<WorkPage<Found<Row>>> {
  const found = await search<Row>(executor, selection, request, ROWS_MAX.list)
  return { items: found.items, next: found.next, stoppedEarly: found.stoppedEarly }
}

/** Counts the selected rows. @throws HF_INPUT_INVALID (effect none) if `after` is malformed. */
export async function countRows(
  executor: Executor,
  selection: Selection,
  after: string | undefined,
): Promise<WorkCount> {
  const request = { columns: () => 'id', limit: 0, after }
  const { count, next, stoppedEarly } = await search(executor, selection, request, ROWS_MAX.count)
  return { count, next, stoppedEarly }
}

/** Yields all selected rows in batches, oldest first. It leaves out rows that are created meanwhile, so it ends. */
export async function* findAll<Row>(
  executor: Executor,
  selection: Selection,
  columns: PageRequest['columns'],
): AsyncGenerator<readonly Row[]> {
  let { createdBeforeMs } = selection
  if (selection.ids === undefined) {
    const text = `select ${epochMs('clock_timestamp()')}::bigint::text as ms`
    const { rows } = await executor.query<{ ms: string }>(text)
    createdBeforeMs = Math.min(createdBeforeMs ?? Infinity, Number(rows[0]?.ms) + 1)
  }
  let after: string | undefined
  do {
    const request = { columns, limit: BATCH_ROWS, after, isOldestFirst: true }
    const page = await findPage<Row>(executor, { ...selection, createdBeforeMs }, request)
    if (page.items.length > 0) yield page.items
    after = page.next
  } while (after !== undefined)
}

/** Combines the pages that several shards have returned for one request, newest first. */
export function mergePages<Row>(
  pages: readonly WorkPage<Found<Row>>[],
  limit: number,
): WorkPage<Found<Row>> {
  // Beyond the newest position at which a shard has stopped, its rows would be missing.
  const stop = pages
    .flatMap(({ next }) => next ?? [])
    .toSorted()
    .at(-1)
  const items = pages
    .flatMap((page) => page.items)
    .filter(({ cursor }) => cursor >= (stop ?? ''))
    .toSorted((one, other) => (one.cursor < other.cursor ? 1 : -1))
  if (items.length <= limit)
    return { items, next: stop, stoppedEarly: stop !== undefined && items.length < limit }
  return { items: items.slice(0, limit), next: items[limit - 1]?.cursor, stoppedEarly: false }
}
