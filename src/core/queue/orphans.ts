/**
 * Finds orphaned work: items that are due, but whose name or version no live worker declares (ADR 0113).
 *
 * A worker never touches such items, so nothing else would reveal them. Each kind of work supplies a query, and the
 * log, the metric and `holdfast doctor` all report the result of `findOrphanedWork`.
 *
 * Invariants:
 *   slow-workers-orphan-nothing: A backlog, a limit or a pause orphans nothing, because a worker's heartbeat does not
 *     depend on its progress.
 *   orphan-search-only-reads: The search changes nothing, and reads a bounded number of rows for each name.
 */
import { isHeldVersion, RELEASE_OR_DISCARD } from '../db/tables/copies.ts'
import { assert } from '../base/errors/assert.ts'
import { formatTimestamp } from '../base/world/timestamp.ts'
import type { Database } from '../db/database.ts'
import { epochMs } from '../db/sql-times.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import { queryWithRelaySettings } from '../db/planner-settings.ts'
import { RANK_SQL } from './tables.ts'
import { sqlTag } from '../db/statement-tags.ts'

/** The interval at which an instance confirms the jobs and the subscriptions that it declares. */
export const HEARTBEAT_MS = 10_000

/** A declaration is abandoned after three missed heartbeats. */
export const ABANDONED_MS: number = 3 * HEARTBEAT_MS

/** A SQL time. A worker is live if its last heartbeat is later, and an item is overdue if it was due earlier. */
export const ORPHAN_CUTOFF_SQL: string = `(now() - interval '${ABANDONED_MS} milliseconds')`

/** The most rows that one scan reads. */
export const ORPHAN_SCAN_ROWS = 1_000

const STORED_NAMES_MAX = 1_000
const RESULTS_MAX = 100
const TIMEOUT = { timeoutMs: 10_000 }

/** The orphaned items with one name. */
export interface OrphanedWork {
  /** The name of the queue: a job, `workflow:NAME`, `@SCHEDULE` or an event edge. */
  readonly name: string
  /** The highest version among the items. */
  readonly version: number
  /** From 1,000 on, it is a lower bound. */
  readonly count: number
  /** Describes the items to an operator. */
  readonly detail: string
  readonly fix: string
}

/** The rows of an `OrphanSource` that have one name. */
interface OrphanGroup extends Omit<OrphanedWork, 'detail' | 'fix'> {
  /** The distinct values of the column `type`. */
  readonly types: readonly string[]
  /** The schema of Holdfast's tables. */
  readonly schema: string
}

/** Tells the search about one kind of work. */
export interface OrphanSource {
  /**
   * Returns a query with one row for each orphaned item, and the columns `name`, `version`, `type` and `due_at`.
   * Only `describe` interprets `type`. `bind` adds a parameter and returns its placeholder.
   */
  select(bind: (value: unknown) => string): string
  /** Names the missing declaration, and says how to discard the items. */
  describe(group: OrphanGroup): { subject: string; discard: string }
}

/** Returns a query for the distinct values of a table's first key column, as `name`. */
export const selectStoredNames = (table: string, column = 'name'): string => `
  -- Each step finds the next name with one index lookup, whereas "distinct" would read every row.
  with recursive found(name, position) as (
    select min(${column}), 1
    from hf.${table}
    union all
    select (select min(item.${column}) from hf.${table} as item where item.${column} > found.name), position + 1
    from found
    where name is not null
      and position < ${STORED_NAMES_MAX})
  select name
  from found
  where name is not null`

/** Returns a query for the first overdue items with a name, in each of the statuses. */
export function selectOverdue(table: string, name: string, statuses: readonly string[]): string {
  // The ready items are not indexed by time, so they are filtered only after the limit.
  const scans = statuses.map(
    (status) => `(
      select status, version, key, ${status === 'failed' ? 'enqueued_at' : 'wake_at'} as due_at
      from hf.${table}
      where name = ${name}
        and status = '${status}'
        ${['ready', 'failed'].includes(status) ? '' : `and wake_at < ${ORPHAN_CUTOFF_SQL}`}
        and ${isOwnedSql()}
      order by ${status === 'ready' ? `account, ${RANK_SQL}, key, wake_at` : 'wake_at'}
      limit ${ORPHAN_SCAN_ROWS})`,
  )
  return `
    select *
    from (${scans.join(' union all ')}) as scanned
    where due_at < ${ORPHAN_CUTOFF_SQL}`
}

/**
 * Returns a query for the items with a name that are running under an unexpired lease. They prove that a worker is live
 * even if it sends no heartbeat, because it is draining.
 */
export const selectLeased = (table: string, name: string): string => `
  select version
  from hf.${table}
  where name = ${name}
    and status = 'running'
    and wake_at > now()
  order by wake_at
  limit ${ORPHAN_SCAN_ROWS}`

/** Returns up to 100 names of each source, in one statement. @throws HF_DB_* (effect none) */
export async function findOrphanedWork(
  database: Database,
  sources: readonly OrphanSource[],
): Promise<readonly OrphanedWork[]> {
  const params: unknown[] = []
  const queries = sources.map(
    (source, index) => `(
      select ${index} as source, name collate "C", max(version) as version, count(*)::int as count,
        json_agg(distinct type) as types, ${epochMs('min(due_at)')} as "dueMs"
      from (${source.select((value) => `$${params.push(value)}`)}) as orphan
      group by 2
      order by 2
      limit ${RESULTS_MAX})`,
  )
  const text = `
    select *, (select relnamespace::regnamespace::text from pg_class where oid = to_regclass('hf.outbox')) as schema
    from (${queries.join(' union all ')}) as orphans ${sqlTag('job-poll')}`
  const statement = { text, params, isPlannedOnce: true }
  const [result] = await queryWithRelaySettings(database, [statement], TIMEOUT)
  // The statement determines the row type.
  const rows = (result?.rows ?? []) as readonly (OrphanGroup & Record<'source' | 'dueMs', number>)[]
  return rows.map((group) => {
    const { name, version, count, dueMs } = group
    const source = sources[group.source]
    assert(source !== undefined, 'each row has the index of its source')
    const { subject, discard } = source.describe(group)
    const amount = count < ORPHAN_SCAN_ROWS ? count : `at least ${count}`
    if (isHeldVersion(version)) {
      const detail = `'${name}' has work that was copied from another database, and is held (${amount} due)`
      return { name, version, count, detail, fix: RELEASE_OR_DISCARD }
    }
    return {
      name,
      version,
      count,
      detail: `no live worker declares ${subject} (${amount} due since ${formatTimestamp(dueMs)})`,
      fix: `Start a worker that declares ${subject}. If the work is no longer needed, ${discard}.`,
    }
  })
}
