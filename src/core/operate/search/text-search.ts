/**
 * Finds jobs or runs by a text that an operator has, without knowing their name or what the text is.
 *
 * There are three methods, each with its own position, so that a slow one does not hold up the others:
 *   - `id` looks up IDs and unique keys in indexes. Its cost depends on the names and tenants, and not on the rows.
 *   - `tenant` lists the work of a tenant.
 *   - `content` reads the rows, newest first, for keys, users, parts of IDs and values in inputs.
 *
 * Invariant: without the permission to read payloads, neither the items nor the position depend on a payload.
 *
 * Rejected: an index on the ID or on the input, because every change of a job's status would have to write it.
 */
import { assert } from '../../base/errors/assert.ts'
import { InvalidTokenError, usageError } from '../../base/errors/error.ts'
import { atMs } from '../../db/sql-times.ts'
import type { Executor } from '../../db/connection.ts'
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../../db/planner-hints.ts'
import { selectStoredNames } from '../../queue/orphans.ts'
import { type AdminOperation, onEachDatabase, type OperationCall, read } from '../operation.ts'
import { WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { isJobId } from './filter.ts'
import type { SearchResult } from './operations.ts'
import { CURSOR_SQL, findPage, type Found, mergePages } from './search.ts'
import {
  type Bind,
  buildStatement,
  uniqueHashSql,
  listSql,
  matchesSql,
  qualifiedIdSql,
  type SearchText,
  type Selection,
  type WorkKind,
} from './selection.ts'
import { hasHashSql } from '../../jobs/unique-keys.ts'
import { operatorStore } from '../../jobs/store.ts'
import { readThresholds } from '../../jobs/stored-limits.ts'
import { IN_CREATED_INDEX } from '../../jobs/tables.ts'

/** The values of the parameter `by`. */
export const SEARCH_METHODS = ['id', 'tenant', 'content'] as const

const TEXT_CHARS_MAX = 1_000
const PAGE_ITEMS = 50

/** The most pairs of a name and a tenant that one lookup tries. */
const PAIRS_MAX = 10_000

/** How far the time in an ID usually is from the creation of its row, at most. */
const ID_SKEW_MS = 10_000

type Columns = (bind: Bind, selection: Selection) => string

/** Defines the operator action, whose parameters are `text`, `by` and `after`. Its pages can repeat an item. */
export function findOperation<Row>(
  kind: WorkKind,
  columns: Columns,
  present: (call: OperationCall, row: Found<Row>) => Found<Row>,
): AdminOperation<SearchResult<Found<Row>>> {
  const operation = read(['text', 'by', 'after'], async (call) => {
    const { items, next = null, stoppedEarly } = await find<Row>(call, kind, columns)
    return { items: items.map((row) => present(call, row)), next, stoppedEarly }
  })
  return { ...operation, withoutTables: { items: [], next: null, stoppedEarly: false } }
}

async function find<Row>(call: OperationCall, kind: WorkKind, columns: Columns) {
  const { parameters } = call
  const text = { value: parameters.text('text'), inPayloads: call.canReadPayloads }
  if (text.value === '' || text.value.length > TEXT_CHARS_MAX)
    throw usageError(`the text of a search must have 1 to ${TEXT_CHARS_MAX} characters`)
  const [by, after] = [parameters.oneOf('by', SEARCH_METHODS), parameters.optionalText('after')]
  const thresholds = await readThresholds(call.database, call.work.jobs)
  const all = { kind, bucketSql: isOwnedSql(), thresholds }
  if (by === 'id') {
    const pages = await onEachDatabase(call, (each) =>
      lookUp<Row>(operatorStore(each).executor, { all, text, columns, after }),
    )
    const [next] = pages.flatMap((page) => page.next ?? []).toSorted()
    return { items: pages.flatMap((page) => page.items), next, stoppedEarly: next !== undefined }
  }
  const selection = by === 'tenant' ? { ...all, tenant: text.value } : { ...all, text }
  const request = { columns: (bind: Bind) => columns(bind, all), limit: PAGE_ITEMS, after }
  const pages = await onEachDatabase(call, (each) =>
    findPage<Row>(operatorStore(each).executor, selection, request),
  )
  return mergePages(pages, PAGE_ITEMS)
}

interface Lookup {
  readonly all: Selection
  readonly text: SearchText
  readonly columns: Columns
  /** The last pair that was tried, in hexadecimal, which sorts like the pairs. */
  readonly after: string | undefined
}

async function lookUp<Row>(
  executor: Executor,
  lookup: Lookup,
): Promise<{ items: Found<Row>[]; next: string | undefined }> {
  const { text, params } = buildStatement((bind) => lookupSql(bind, lookup))
  const [row] = (await executor.query<{ items: string; stop: string | null }>(text, params)).rows
  assert(row !== undefined, 'a select without a table returns one row')
  const next = row.stop === null ? undefined : Buffer.from(row.stop).toString('hex')
  return { items: JSON.parse(row.items), next }
}

const firstPair = (condition: string): string =>
  `(select name, tenant from hf.job where ${condition} order by name, tenant limit 1)`

function lookupSql(bind: Bind, lookup: Lookup): string {
  const { all, columns, after } = lookup
  // A name has no spaces, and all of its characters sort after one.
  const from = /^(\S*) ([^\0]*)$/.exec(after ? Buffer.from(after, 'hex').toString() : ' ')
  if (from === null) throw new InvalidTokenError('`after` must be the `next` of the previous page')
  const [, name = '', tenant = ''] = from
  const hasKind = (row: string): string =>
    `starts_with(${row}.name, '${WORKFLOW_JOB_PREFIX}') = ${all.kind.isRun}`
  return `
    with recursive pair(name, tenant, position) as (
      -- Skip through the primary key from each name and tenant to the next.
      select ${bind(name)} collate "C", ${bind(tenant)} collate "C", 0
      union all
      select following.*, position + 1
      from pair, lateral (
        ${firstPair(`${hasKind('pair')} and name = pair.name and tenant > pair.tenant`)}
        union all
        ${firstPair('name > pair.name')}
        limit 1
      ) as following
      where position < ${PAIRS_MAX}
    ),
    hit as materialized (
      select found.*, position
      from pair as target, lateral (${probePairSql(bind, lookup)}) as found
      where position > 0
    ),
    last as (
      -- The lookup ends with the pair that fills the page, or else with the last that it may try.
      select coalesce((select position from hit order by 1 offset ${PAGE_ITEMS} limit 1), ${PAIRS_MAX}) as position
    ),
    chosen as (
      select name, tenant, id
      from hit
      where position <= (select position from last)
      union
      select found.*
      from (select name from (${selectStoredNames('job')}) as stored where ${hasKind('stored')}) as target,
        lateral (${after === undefined ? probeNameSql(bind, lookup) : probeSql('false')}) as found
    )
    select (select name || ' ' || tenant from pair join last using (position)) as stop,
      coalesce(json_agg(item), '[]')::text as items
    from chosen, lateral (
      select ${columns(bind, all)}, ${CURSOR_SQL} as cursor
      from hf.job as job
      where (job.name, job.tenant, job.id) = (chosen.name, chosen.tenant, chosen.id)
        and ${matchesSql(bind, all)}
      ${OPTIMIZATION_FENCE}
    ) as item`
}

const probeSql = (condition: string, ending: string = OPTIMIZATION_FENCE): string =>
  `(select name, tenant, id from hf.job as job where ${condition} ${ending})`

/** Selects the matches with the name and the tenant of `target`. `content` finds the older uses of a unique key. */
function probePairSql(bind: Bind, { all, text: { value, inPayloads } }: Lookup): string {
  if (all.kind.isRun)
    return probeSql(`name = target.name and run_id = ${qualifiedIdSql('target', bind(value))}`)
  const byId = probeSql(
    isJobId(value)
      ? `(name, tenant, id) = (target.name, target.tenant, ${bind(value)}::uuid)`
      : 'false',
  )
  if (!inPayloads) return byId
  const hash = uniqueHashSql(bind, value, 'target')
  const hasKey = `${hasHashSql('unique_key', hash)} and enqueued_at > '-infinity'`
  const newest = `order by unique_key desc, enqueued_at desc limit ${PAGE_ITEMS}`
  return `${byId} union all ${probeSql(hasKey, newest)}`
}

/** Selects the rows with the name of `target` that can be found without trying each tenant. */
function probeNameSql(bind: Bind, { all, text: { value } }: Lookup): string {
  if (all.kind.isRun) return probeSql(`name = target.name and run_id = ${bind(value)}`)
  if (!isJobId(value)) return probeSql('false')
  const id = `${bind(value)}::uuid`
  // A UUID of version 7 begins with its time.
  const createdAtMs = Number.parseInt(value.replace('-', '').slice(0, 12), 16)
  const [from, to] = [-ID_SKEW_MS, ID_SKEW_MS].map((ms) => atMs(bind(createdAtMs + ms)))
  // With the ID inside the fence, PostgreSQL could read all of the name's entries in the primary key.
  return `
    select *
    from (
      ${probeSql(`name = target.name and tenant = '' and id = ${id}`)}
      union all
      ${probeSql(`name = target.name and status = 'running'`)}
      union all
      ${probeSql(
        `name = target.name
          and status = any(${listSql(bind, all.kind.stored)})
          and ${IN_CREATED_INDEX}
          and enqueued_at between ${from} and ${to}`,
        `order by status, enqueued_at limit ${PAIRS_MAX}`,
      )}
    ) as near
    where id = ${id}`
}
